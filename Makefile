# Each target first creates .venv and installs the dependencies that it needs, in the versions of constraints.txt.
PYTHON ?= python3
# Arguments for pytest in `make test`, which then also runs the slow tests that they name.
TESTS ?=
# More workers than cores, because many tests spend their time waiting for processes.
WORKERS ?= 4
BIN := .venv/bin
# Stamp files: .venv has the runtime dependencies (RUNNABLE), Cython too (COMPILABLE), or all (STAMP).
RUNNABLE := .venv/.runnable
COMPILABLE := .venv/.compilable
STAMP := .venv/.installed
PIP_INSTALL := -m pip install --quiet --disable-pip-version-check
INSTALL := STARLING_HOT_PATH=interpreted $(BIN)/python $(PIP_INSTALL) --constraint constraints.txt --editable

# Some images set this. Without a bytecode cache, six nodes take three times as long to start.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: up down compiled wheels peers parity failovers power-cuts lint docs sim model bench bench-workloads clean
.PHONY: test test-all test-simulated test-processes test-pure-python test-portable test-containers test-sanitizers
.PHONY: test-release check-compiled check-stages container-downloads sanitized test-arm constraints help

up: $(RUNNABLE) ## Start six nodes on ports 7000 to 7005 (the default)
	$(BIN)/starling up --detach
	@ls starling/compiled/*.json >/dev/null 2>&1 || \
	echo "These nodes run the pure-Python build. For the faster compiled build, run make compiled and restart them."

down: $(RUNNABLE) ## Stop them, and keep their data
	$(BIN)/starling down

help: ## List these targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "make %-24s %s\n", $$1, $$2 }' Makefile

# If ccache is installed, all checkouts share its cache and Cython's, so a new one compiles only what differs.
# ccache needs this sloppiness for a precompiled header and for files that were just generated.
STARLING_BUILD_CACHE ?= $(HOME)/.cache/starling/build
CACHED = $(if $(and $(STARLING_BUILD_CACHE),$(shell command -v ccache)), \
    CC="ccache $(CC)" CCACHE_BASEDIR="$(CURDIR)" CCACHE_NOHASHDIR=1 CCACHE_MAXSIZE=500M \
    CCACHE_SLOPPINESS=$(CCACHE_SLOPPINESS) CCACHE_DIR="$(abspath $(STARLING_BUILD_CACHE))/ccache" \
    CYTHON_CACHE_DIR="$(abspath $(STARLING_BUILD_CACHE))/cython")
CCACHE_SLOPPINESS := pch_defines,time_macros,include_file_mtime,include_file_ctime

# Builds the compiled modules, which nodes use from their next start. Needs a C compiler and a few minutes.
compiled: $(COMPILABLE) ## Build the fast, compiled modules; needs a C compiler
	$(CACHED) $(BIN)/python setup.py --quiet build_ext --inplace

wheels: ## Build a wheel in dist/ for the Python in PYTHON
	$(PYTHON) -m pip wheel --quiet --disable-pip-version-check --no-deps --wheel-dir dist .
	@ls dist/*.whl

# Installs the newer Redis and Valkey releases that tests compare Starling with, an S3 server, and a Python
# for the client libraries that do not support 3.15 yet. Needs micromamba.
export STARLING_PEERS ?= $(HOME)/.cache/starling/peers
peers: $(addprefix $(STARLING_PEERS)/,redis-7.2 redis-7.4 redis-8.8 valkey-9.1 seaweedfs python-3.14) ## Install Redis, Valkey and other programs for the tests; needs micromamba

$(STARLING_PEERS)/%:
	micromamba create --yes --quiet --prefix $@ --override-channels --channel conda-forge $(subst python-server,python,$(subst -,-server=,$*)) \
	    || { rm -rf $@; exit 1; }

PYTEST := $(BIN)/python -m pytest --dist loadgroup
# A stage of CI shows its slowest tests, and records for check-stages which tests it ran.
RECORD = --record=build/stages/$@.json
STAGE = $(PYTEST) $(RECORD) --durations=10
PURE_PYTHON := STARLING_HOT_PATH=interpreted
PORTABLE := $(PURE_PYTHON) STARLING_E2E_TLS=1 STARLING_TEST_PORTABLE=1
# Returns the given number of workers, unless the user has set WORKERS.
workers = $(if $(filter file,$(origin WORKERS)),$1,$(WORKERS))

# The quick tests hardly wait, and each worker must first collect them all, so more workers would be slower.
test: $(STAMP) ## Run the quick tests, or all tests in TESTS=PATH
	$(PYTEST) $(if $(TESTS),-n $(WORKERS) $(TESTS),-n $(call workers,2) -m "not slow" $(RECORD))

test-all: $(STAMP) ## Run every test outside tests/containers once
	$(PYTEST) -n $(WORKERS) $(TESTS)

# setup.py falls back to the pure-Python build on a compiler error, and so do nodes after an edit.
check-compiled: $(STAMP) ## Fail unless the compiled build is up to date
	@$(BIN)/python -c 'import sys, starling; starling.IS_COMPILED or sys.exit("Run make compiled first.")'

# These two stages share the tests for the compiled build. tests/stages.py adds the markers.
COMPILED_TESTS := -m "(slow or both_builds) and not release"
SIMULATED := $(addprefix tests/,cluster/core cluster/engine model propagation tools/sim) \
    $(addprefix tests/cluster/node/,autopilot bus core migration persistence replication shared standalone)

# CI runs this stage at a low priority, so a test can take many times as long as usual.
test-simulated: check-compiled ## CI stage: slow tests of simulated clusters
	$(STAGE) -n $(call workers,2) $(COMPILED_TESTS) --timeout 1800 $(SIMULATED)

test-processes: check-compiled ## CI stage: other slow tests, most with real processes
	$(STAGE) -n $(call workers,3) $(COMPILED_TESTS) $(addprefix --ignore=,$(SIMULATED))

test-pure-python: $(STAMP) ## CI stage: slow tests that differ in the pure-Python build
	$(PURE_PYTHON) $(STAGE) -n $(call workers,2) -m "slow and both_builds and not release" -k "not redis-server"

test-portable: $(STAMP) ## CI stage: end-to-end tests over TLS, without Linux's own interfaces
	$(PORTABLE) $(STAGE) -n $(call workers,2) -m "portable and not release" tests/e2e

# Builds the image, runs docker-compose.yml on this machine's Docker engine or in a sandbox, and runs the Helm
# chart on a Kubernetes in a sandbox. Both mostly wait, so they run side by side.
test-containers: $(STAMP) ## CI stage: the image, Docker Compose and the Helm chart
	$(STAGE) -n 2 $(if $(STARLING_KUBERNETES_ALL),,-m "not release") tests/containers

# Downloads ahead of time what test-containers needs. That target tries again if this fails.
container-downloads: $(STAMP) ## Download what test-containers needs
	-$(BIN)/python -m tests.containers.prefetch

check-stages: $(STAMP) ## CI stage: fail if a test ran in no stage
	$(BIN)/python -m pytest --check-records=build/stages -m "not release" tests tests/containers

# Runs every test on both builds, and the end-to-end tests once more as test-portable does. A failed stage does not
# stop the later ones. Together they take hours, so each is a target that can be repeated alone.
RELEASE_STAGES := $(addprefix release-,compiled pure-python portable containers sanitizers lowest-versions)
.PHONY: $(RELEASE_STAGES) check-release
test-release: compiled peers ## Run every test on both builds, which takes hours; needs root
	rm -rf build/release
	$(MAKE) --keep-going --jobs=1 $(RELEASE_STAGES) test-arm check-release

$(RELEASE_STAGES): export STARLING_PARITY_COMMANDS ?= 5000
$(RELEASE_STAGES): $(STAMP) peers
RELEASE = --timeout=1800 --record=build/release/$@.json
# Turns on the tests and cases that are otherwise skipped for their length.
LONG_BALANCING := STARLING_BALANCE_LOAD_S=90
LONG_TESTS := STARLING_ALL_FAILOVERS=1 STARLING_APP_KILLS=1 STARLING_IMPORT_KEYS=1000000 $(LONG_BALANCING)

release-compiled: check-compiled ## Release stage: all tests on the compiled build
	$(LONG_TESTS) $(PYTEST) -n $(WORKERS) $(RELEASE)

release-pure-python: ## Release stage: all tests on the pure-Python build
	$(PURE_PYTHON) $(PYTEST) -n $(WORKERS) $(RELEASE)

release-portable: ## Release stage: all end-to-end tests as in test-portable
	$(LONG_BALANCING) $(PORTABLE) $(PYTEST) -n 2 $(RELEASE) tests/e2e

release-containers: check-compiled ## Release stage: all tests of containers, Kubernetes and systemd
	STARLING_KUBERNETES_ALL=1 $(PYTEST) -n 2 $(RELEASE) tests/containers

release-sanitizers: sanitized ## Release stage: as test-sanitizers
	$(SANITIZED_PYTEST) $(RELEASE) $(SANITIZED_TESTS)

# Installs the lowest declared version of each dependency into a separate environment, and runs the quick tests of
# the tools, Search and scripting. The plugin's tests with real processes are added, because they use redis-py,
# and those of vectors are repeated in pure Python, which uses more of numpy.
LOWEST := build/lowest-versions
# An old matplotlib calls functions that the newest pyparsing deprecates.
LOWEST_PYTEST := $(LOWEST)/bin/python -m pytest -W ignore::pyparsing.PyparsingDeprecationWarning
release-lowest-versions: ## Release stage: the lowest declared version of each dependency
	$(BIN)/python -m venv --clear $(LOWEST)
	$(BIN)/python -m tests.support.lowest_versions >$(LOWEST)/constraints.txt
	$(PURE_PYTHON) $(LOWEST)/bin/python $(PIP_INSTALL) \
	    --constraint $(LOWEST)/constraints.txt --editable '.[s3,sim,testing]' \
	    anyio hypothesis pytest-asyncio pytest-timeout pytest-xdist pyyaml
	$(LOWEST_PYTEST) -m "not slow" tests/tools $(addprefix tests/cluster/,search commands/search scripting)
	$(PURE_PYTHON) $(LOWEST_PYTEST) -m "not slow" tests/cluster/search/vectors
	$(LOWEST_PYTEST) $(addprefix tests/tools/testing/test_,clients.py clock.py plugin.py reset.py server.py)

check-release: $(STAMP) ## Fail if a test ran in no release stage
	$(BIN)/python -m pytest --check-records=build/release tests tests/containers

# Builds the compiled modules with AddressSanitizer and UndefinedBehaviorSanitizer into build/sanitized/, and runs
# the tests of data types, vectors, RESTORE and scripting on them. Needs Linux and GCC.
# Python is not instrumented, so the runtime is preloaded, with libstdc++ for greenlet's C++ exceptions. Every
# allocation goes through malloc(), so two tests that measure memory are left out.
SANITIZED_TESTS := tests/protocol tests/cluster/store tests/cluster/commands tests/cluster/scripting \
    tests/cluster/search/vectors tests/propagation/test_defrag.py tests/cluster/node/os/test_slabs.py \
    $(addprefix tests/parity/test_,payloads.py scripting.py generated_scripts.py lua_libraries.py) \
    --deselect tests/cluster/store/test_footprint.py::test_the_estimate_matches_what_python_allocates \
    --deselect tests/parity/test_scripting.py::test_scripts_refused_by_server_state
SANITIZED := STARLING_HOT_PATH=sanitized PYTHONMALLOC=malloc \
    LD_PRELOAD=$$($(CC) -print-file-name=libasan.so):libstdc++.so.6 \
    ASAN_OPTIONS=detect_leaks=0:allocator_may_return_null=1 UBSAN_OPTIONS=print_stacktrace=1
SANITIZED_PYTEST := $(SANITIZED) $(PYTEST) -n $(WORKERS) --capture=sys
sanitized: $(STAMP) ## Build the compiled modules with ASan and UBSan
	STARLING_HOT_PATH=sanitized $(BIN)/python setup.py --quiet build_ext --inplace
	$(SANITIZED) $(BIN)/python -c 'import starling; assert starling.IS_COMPILED'

test-sanitizers: sanitized ## Test the data types, vectors and scripting with ASan and UBSan
	$(SANITIZED_PYTEST) $(or $(TESTS),$(SANITIZED_TESTS))

# Cross-compiles for ARM64, and runs the tests of encodings, data types and numbers under qemu-user. The second run
# adds the slab allocator and a real node, with the 64 kB pages that some ARM64 kernels use.
ARM64_PYTEST := $(BIN)/python -m tests.containers.arm64 -m pytest --timeout=1800
ARM64_TESTS := -m "not slow" tests/protocol tests/cluster/store tests/cluster/scripting tests/cluster/search/vectors \
    $(addprefix tests/cluster/commands/,geo test_float_sums.py test_long_doubles.py test_tokens.py)
test-arm: $(STAMP) ## Test the compiled modules on an emulated ARM64
	$(ARM64_PYTEST) -n $(call workers,2) $(ARM64_TESTS)
	QEMU_PAGESIZE=65536 $(ARM64_PYTEST) tests/cluster/node/os/test_slabs.py tests/parity/test_rdb_files.py

# A long comparison with a real redis-server: 200,000 requests per command family and 100,000 corrupt payloads.
# The seed is new each time and is printed at the end. STARLING_PARITY_SEED=... repeats a run.
parity: $(STAMP) ## Compare many random requests with redis-server
	STARLING_PARITY_COMMANDS=$${STARLING_PARITY_COMMANDS:-200000} \
	STARLING_PARITY_RESTORES=$${STARLING_PARITY_RESTORES:-100000} \
	STARLING_PARITY_USERS=$${STARLING_PARITY_USERS:-50000} \
	STARLING_PARITY_VALUES=$${STARLING_PARITY_VALUES:-1000} \
	STARLING_PARITY_LUA_CASES=$${STARLING_PARITY_LUA_CASES:-12000} \
	STARLING_PARITY_SEED=$${STARLING_PARITY_SEED:-$$(date +%s)000} \
	$(BIN)/python -m pytest tests/parity -n $(WORKERS) --timeout 3600

failovers: $(STAMP) ## Run 100 failovers in a row on real processes
	STARLING_FAILOVERS=$${STARLING_FAILOVERS:-100} $(BIN)/python -m pytest tests/tools/testing/test_failovers.py

# Cuts the power of real nodes CUTS times on ext4, and as often on XFS. Needs root.
CUTS ?= 200
power-cuts: $(STAMP) ## Cut the power of real nodes on ext4 and XFS; needs root
	STARLING_POWER_CUTS=$(CUTS) STARLING_POWER_SEED=$${STARLING_POWER_SEED:-$$(date +%s)} \
	$(BIN)/python -m pytest tests/power/test_cuts.py -n $(WORKERS) -k aimed -rA --show-capture=stdout

lint: $(STAMP) ## Check style, types, layers and the .pxd files
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/python -m tests.lint.declarations
	$(BIN)/mypy --strict
	$(BIN)/lint-imports

docs: $(STAMP) ## Regenerate the reference pages from the code
	$(BIN)/python -m starling.tools.reference.pages

sim: $(STAMP) ## Search 2000 simulated runs for faults
	$(BIN)/starling sim faults --seeds 2000 --workers $(WORKERS)

# Checks the model of the failover rules, or only the configurations in MODELS. Needs spin and GCC, but no .venv.
model: ## Check the model of the failover rules; needs spin
	$(PYTHON) -m tests.model $(MODELS)

bench: $(STAMP) ## Run the benchmark beside redis-server
	$(BIN)/starling bench

bench-workloads: $(STAMP) ## Benchmark every command beside Redis and Valkey
	$(BIN)/starling bench --workloads

# Pins the newest versions that pyproject.toml allows, for every platform.
constraints: | $(BIN)/python ## Update the versions in constraints.txt
	$(BIN)/python $(PIP_INSTALL) --upgrade uv
	$(BIN)/uv pip compile --quiet --upgrade --universal --python-version 3.15 --extra dev --no-annotate \
	    --custom-compile-command "make constraints" --output-file constraints.txt pyproject.toml

clean: ## Remove .venv and all build output
	rm -rf .venv build dist starling/compiled *.egg-info .mypy_cache .ruff_cache .import_linter_cache .hypothesis

$(BIN)/python:
	@$(PYTHON) -c 'import sys; sys.version_info >= (3, 15) or sys.exit("Starling needs Python 3.15. Pass it as PYTHON=PATH.")'
	$(PYTHON) -m venv .venv

$(RUNNABLE): pyproject.toml constraints.txt | $(BIN)/python
	@echo "Installing the runtime dependencies. Libraries without a wheel for this Python are compiled, which takes minutes."
	$(INSTALL) .
	touch $@

$(COMPILABLE): pyproject.toml constraints.txt | $(BIN)/python
	$(INSTALL) '.[compile]'
	touch $(RUNNABLE) $@

$(STAMP): pyproject.toml constraints.txt | $(BIN)/python
	$(INSTALL) '.[dev]'
	touch $(RUNNABLE) $(COMPILABLE) $@
