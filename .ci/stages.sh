# Runs the stages of .ci/run, and prints their times at the end. A failed stage fails the run, but the later stages
# still run, so that one run shows all failures.

logs=$(mktemp -d) started=() failed=0

minutes() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }

# Runs a command, and returns its exit code.
required() {
    local began=$SECONDS status=0 result=passed
    echo "=== $*"
    "$@" || { status=$? result=FAILED; }
    printf '%6s %6s  %s  %s\n' "$(minutes $began)" "$(minutes $((SECONDS - began)))" $result "$*" | tee -a "$logs/times"
    return $status
}

stage() { required "$@" || failed=1; }

# Runs a stage on the CPU time that the others leave. Its output is held back until `join`.
background() {
    # Linux shares the CPU among sessions first, and each node has its own, so the stage needs a session with a low
    # priority. That also lets `finish` interrupt all of its processes.
    env --default-signal=INT logs="$logs" SECONDS=$SECONDS nice setsid bash -c "$(declare -f minutes required)"'
        [ ! -w /proc/self/autogroup ] || echo 10 >/proc/self/autogroup
        required "$@"' bash "$@" </dev/null >"$(mktemp "$logs/XXXX.log")" 2>&1 &
    started+=($!)
}

join() {
    for job in "${started[@]}"; do wait "$job" || failed=1; done
    started=()
    find "$logs" -name '*.log' -exec cat {} \; -delete
}

finish() {
    local status=$?
    for job in $(jobs -pr); do kill -INT -- "-$job" 2>/dev/null || true; done
    join
    printf '\n%6s %6s\n' start time
    sort -t: -k1,1n -k2,2n "$logs/times"
    printf '%13s  in total\n' "$(minutes $SECONDS)"
    rm -r "$logs"
    exit $((status ? status : failed))
}
trap finish EXIT
