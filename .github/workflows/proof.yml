name: Proof

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    outputs:
      jobs: ${{ steps.plan.outputs.jobs }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - run: python -m pip install -c constraints.txt -e ./
      - name: Cut the proofs into jobs
        id: plan
        run: |
          jobs=$(python -m tools.proof_jobs)
          echo "jobs=$jobs" >>"$GITHUB_OUTPUT"

  proof:
    name: ${{ matrix.job.name }}
    needs: plan
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      # Leaves runners for the tests of pull requests.
      max-parallel: 12
      matrix:
        job: ${{ fromJSON(needs.plan.outputs.jobs) }}
    steps:
      - uses: actions/checkout@v5
        with:
          # The proofs of upgrades run earlier commits.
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
      - run: sudo env PATH="$PATH" .ci/install --proofs
      - name: Run the proofs as root
        run: sudo env PATH="$PATH" CI=true make bullmq proof ONLY="$ONLY"
        env:
          ONLY: ${{ matrix.job.only }}
