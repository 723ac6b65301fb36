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
          # Empty is the default: compiled where it is built. The copies of mutation tests have no build.
          CODEC: ${{ matrix.codec == 'pure' && 'pure' || '' }}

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
