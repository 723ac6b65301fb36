name: Test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

# A push to a pull request ends the run before it; a run on main is never interrupted.
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    name: Python ${{ matrix.python }}, ${{ matrix.codec }} codec
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.12", "3.13", "3.14"]
        codec: [compiled]
        include:
          - python: "3.11"
            codec: pure
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests of upgrades run earlier commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
      - name: Let root read the runner's clone
        run: sudo git config --system --add safe.directory '*'
      - name: Run the tests as root
        run: sudo env PATH="$PATH" LOGD_CODEC="$CODEC" .ci/run
        env:
          # Empty is the default: compiled where it is built.
          CODEC: ${{ matrix.codec == 'pure' && 'pure' || '' }}

  wheels:
    name: Wheels on ${{ matrix.os }}, Python ${{ matrix.python }}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        os: [macos-15, windows-2025]
        python: ["3.11", "3.12", "3.13", "3.14"]
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
      - run: python -m pip wheel --no-deps --wheel-dir dist ./ ./client
      - name: Install the client's wheel, and then logd's
        # Outside of the checkout, Python imports what is installed.
        working-directory: dist
        run: |
          python -m pip install -c ../constraints.txt ./logd_client-*.whl
          python -c "from logd_client import Admin, App, Consumer, Producer, aio, sql"
          python -m pip install -c ../constraints.txt ./logd-*.whl
          logd version -v
        env:
          # A wheel for macOS that lacks the compiled codec fails here.
          LOGD_CODEC: ${{ runner.os == 'macOS' && 'compiled' || '' }}
      - uses: actions/upload-artifact@v4
        with:
          name: wheels-${{ matrix.os }}-${{ matrix.python }}
          path: dist/*.whl

  macos:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.12"
      - run: make demo
      # The runner lacks the programs of .ci/install, and with CI set their tests would fail.
      - run: env -u CI make test

  windows:
    runs-on: windows-2025
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.12"
      - run: >-
          python -m pip install -c constraints.txt ./
          pytest pytest-asyncio pytest-timeout hypothesis aiokafka lz4 pydantic
      - run: python -m tests.compat.windows.unit_tests -q

  docs:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - run: make docs
