name: Long tests

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
    inputs:
      only:
        description: Names or paths of long tests; without them, those that a release needs
        required: false

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}

jobs:
  long:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests of upgrades run earlier commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - name: Install micromamba, which brings Python for Windows
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Let root read the runner's clone
        run: sudo git config --system --add safe.directory '*'
      - run: sudo env PATH="$PATH" .ci/install --long
      - name: Run the tests as root
        run: sudo env PATH="$PATH" CI=true make "$TARGET" ONLY="$ONLY"
        env:
          TARGET: ${{ inputs.only && 'test-long' || 'test-release' }}
          ONLY: ${{ inputs.only }}
