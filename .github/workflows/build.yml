# Tests Starling on Linux and macOS, and builds wheels for glibc, musl and macOS. It publishes nothing: the
# wheels and the source distribution are kept as artifacts of the run.
name: Test and build

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    name: Tests, ${{ matrix.os }}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, macos-15]
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # The upgrade test runs an earlier release.
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/setup-node@v6
        with:
          node-version-file: .node-version
      - name: Install Redis 7.0 for the comparison tests
        if: runner.os == 'Linux'
        run: sudo apt-get update && sudo apt-get install --yes redis-server
      - name: Lint
        if: runner.os == 'Linux'
        run: make lint
      - name: Run all tests
        if: runner.os == 'Linux'
        run: make test-all
      - name: Run the tests that depend on the operating system
        if: runner.os == 'macOS'
        # The path of a Unix socket is limited to 103 bytes, and macOS's own temporary folder takes half.
        run: TMPDIR=/tmp make test TESTS="tests/cluster/node/os tests/e2e tests/tools/testing tests/test_package.py"

  wheels:
    name: Wheels, ${{ matrix.os }}, ${{ matrix.platform }}
    # Each wheel takes minutes to compile, so ordinary pushes skip them.
    if: github.ref_type == 'tag' || github.event_name == 'workflow_dispatch'
    runs-on: ${{ matrix.os }}
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        include:
          - { os: ubuntu-24.04, platform: manylinux }
          - { os: ubuntu-24.04, platform: musllinux }
          - { os: ubuntu-24.04-arm, platform: manylinux }
          - { os: ubuntu-24.04-arm, platform: musllinux }
          - { os: macos-15, platform: macosx }
          - { os: macos-15-intel, platform: macosx }
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: python -m pip install 'cibuildwheel>=4.4,<5'
      - run: python -m cibuildwheel --output-dir dist
        env:
          CIBW_SKIP: ${{ matrix.platform == 'musllinux' && '*-manylinux*' || '*-musllinux*' }}
      - uses: actions/upload-artifact@v6
        with:
          name: wheels-${{ matrix.os }}-${{ matrix.platform }}
          path: dist/*.whl

  sdist:
    name: Source distribution
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: pipx run build --sdist
      - uses: actions/upload-artifact@v6
        with:
          name: sdist
          path: dist/*.tar.gz
