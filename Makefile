# Every target first makes .venv with what it needs; pyproject.toml says what that is.
PYTHON ?= python3
# What make test runs: all, or only these.
TESTS ?=
# Twice the usual two cores: tests that start processes wait for them, and others run meanwhile.
WORKERS ?= 4
BIN := .venv/bin
# Touched when .venv has what a node needs, and when it has what tests, lint and the compiler need as well.
RUNNABLE := .venv/.runnable
STAMP := .venv/.installed
INSTALL := STARLING_HOT_PATH=interpreted $(BIN)/python -m pip install --quiet --disable-pip-version-check --editable

# Some images set it. Six nodes that are compiled at each start take three times as long.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: up down compiled wheels test parity failovers lint sim bench clean

up: $(RUNNABLE)
	$(BIN)/starling up --detach
	@ls starling/compiled/*.json >/dev/null 2>&1 || \
	echo "These nodes are interpreted. With a C compiler, make compiled lets new ones serve pipelines several times as fast."

down: $(RUNNABLE)
	$(BIN)/starling down

# The hot path as C: nodes started from then on serve pipelines several times as fast. Needs a C compiler and a
# few minutes.
compiled: $(STAMP)
	$(BIN)/python setup.py --quiet build_ext --inplace

# One for each of these Pythons that is here, in dist/: it needs no compiler where it is installed.
PYTHONS ?= python3.11 python3.12 python3.13 python3.14 python3.15
wheels:
	for python in $(PYTHONS); do \
	    ! $$python --version >/dev/null 2>&1 || \
	    $$python -m pip wheel --quiet --disable-pip-version-check --no-deps --wheel-dir dist . || exit 1; \
	done
	@ls dist/*.whl

test: $(STAMP)
	$(BIN)/python -m pytest -n $(WORKERS) --dist loadgroup $(TESTS)

# 200,000 requests of each family, scripts and functions among them, and 100,000 damaged payloads against a real
# redis-server, from a fresh seed, which the last lines name: STARLING_PARITY_SEED=... plays the same again.
parity: $(STAMP)
	STARLING_PARITY_COMMANDS=$${STARLING_PARITY_COMMANDS:-200000} \
	STARLING_PARITY_RESTORES=$${STARLING_PARITY_RESTORES:-100000} \
	STARLING_PARITY_USERS=$${STARLING_PARITY_USERS:-50000} \
	STARLING_PARITY_VALUES=$${STARLING_PARITY_VALUES:-1000} \
	STARLING_PARITY_LUA_CASES=$${STARLING_PARITY_LUA_CASES:-12000} \
	STARLING_PARITY_SEED=$${STARLING_PARITY_SEED:-$$(date +%s)000} \
	$(BIN)/python -m pytest tests/parity -n $(WORKERS) --timeout 3600

# 50 failovers, one after the other.
failovers: $(STAMP)
	STARLING_FAILOVERS=$${STARLING_FAILOVERS:-50} $(BIN)/python -m pytest tests/tools/testing/test_failovers.py

lint: $(STAMP)
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/mypy --strict
	$(BIN)/lint-imports

sim: $(STAMP)
	$(BIN)/starling sim faults --seeds 2000 --workers $(WORKERS)

bench: $(STAMP)
	$(BIN)/starling bench

clean:
	rm -rf .venv build dist starling/compiled *.egg-info .mypy_cache .ruff_cache .import_linter_cache .hypothesis

$(BIN)/python:
	$(PYTHON) -m venv .venv

$(RUNNABLE): pyproject.toml | $(BIN)/python
	@echo "Installing what a node needs. Libraries without a wheel for this Python are compiled, which takes minutes."
	$(INSTALL) .
	touch $@

$(STAMP): pyproject.toml | $(BIN)/python
	$(INSTALL) '.[dev]'
	touch $(RUNNABLE) $@
