# Runs the stages of .ci/run, and prints their times at the end. A failed stage fails the run, but the later stages
# still run, so that one run shows all failures.

logs=$(mktemp -d)

minutes() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }

# Runs a command, and returns its exit code.
required() {
    local began=$SECONDS status=0 result=passed
    echo "=== $*"
    nice -n "${niceness:-0}" "$@" || { status=$? result=FAILED; }
    printf '%6s %6s  %s  %s\n' "$(minutes $began)" "$(minutes $((SECONDS - began)))" $result "$*" | tee -a "$logs/times"
    return $status
}

stage() { required "$@" || true; }

# Runs a stage on the CPU time that the others leave. Its output is held back until `join`.
background() {
    set -m # With a process group of its own, Ctrl-C can stop all of its processes.
    niceness=15 stage "$@" </dev/null >"$(mktemp "$logs/XXXX.log")" 2>&1 &
    set +m
}

join() {
    wait
    find "$logs" -name '*.log' -exec cat {} \; -delete
}

finish() {
    local status=$?
    for job in $(jobs -pr); do kill -INT -- "-$job" 2>/dev/null || true; done
    join
    printf '\n%6s %6s\n' start time
    sort -t: -k1,1n -k2,2n "$logs/times"
    printf '%13s  in total\n' "$(minutes $SECONDS)"
    if grep -q FAILED "$logs/times"; then status=1; fi
    rm -r "$logs"
    exit $status
}
trap finish EXIT
