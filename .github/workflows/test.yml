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
  # This job and the next are the steps of .ci/run.
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - name: Install micromamba, which brings the linters and the newest Python
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: make --keep-going lint types types-platforms layers
      - run: make test-sanitized
        if: ${{ !cancelled() }}
      - run: .ci/lint
        if: ${{ !cancelled() }}
      - run: .ci/newest-python
        if: ${{ !cancelled() }}

  test:
    name: ${{ matrix.part.name }}, Python ${{ matrix.build.python }}, ${{ matrix.build.codec }} codec
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        build:
          - { python: "3.11", codec: pure }
          - { python: "3.11", codec: compiled }
          - { python: "3.12", codec: compiled }
          - { python: "3.13", codec: compiled }
          - { python: "3.14", codec: compiled }
        part:
          - { name: Quick tests, target: test-quick, tests: "" }
          - { name: Acceptance, target: test-slow, tests: tests/acceptance }
          - { name: Integration, target: test-slow, tests: tests/integration }
          - name: Other slow tests
            target: test-slow
            tests: --ignore=tests/acceptance --ignore=tests/integration
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests of upgrades run earlier commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.build.python }}
      - name: Install micromamba, which brings the servers of buckets
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Let root read the runner's clone
        run: sudo git config --system --add safe.directory '*'
      - run: sudo env PATH="$PATH" .ci/install
      - name: Run the tests as root
        run: sudo env PATH="$PATH" CI=true LOGD_CODEC="$CODEC" make "$TARGET" PART="$PART"
        env:
          TARGET: ${{ matrix.part.target }}
          PART: ${{ matrix.part.tests }}
          # Empty is the default: compiled where it is built.
          CODEC: ${{ matrix.build.codec == 'pure' && 'pure' || '' }}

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
          python -c "import sys, logd.native as n; sys.exit(n.WHY_NOT_COMPILED if sys.platform == 'darwin' and not n.IS_COMPILED else 0)"
        env:
          # A wheel for macOS that lacks one of its two extensions fails here.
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
          python -m pip install -c constraints.txt "./[schemas,dataframes]"
          pytest pytest-asyncio pytest-timeout hypothesis aiokafka lz4 pydantic
          cryptography sqlalchemy opentelemetry-sdk pandas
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
