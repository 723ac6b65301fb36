#!/usr/bin/env bash
# Builds both C extensions with AddressSanitizer and UndefinedBehaviorSanitizer, and runs the tests
# that reach them. Usage: tools/sanitized.sh PYTHON [ARGUMENTS OF PYTEST]
set -euo pipefail
python=$(realpath --no-symlinks "$1")
shift
cd "$(dirname "${BASH_SOURCE[0]}")/.."

tests=(
    tests/integration/gathering
    tests/integration/kafka/test_fetch_sessions.py
    tests/integration/runtime/test_lone_requests.py
    tests/integration/runtime/test_shipping.py
    tests/integration/shares/test_tails.py
    tests/sim/journal/test_{background_ledger,lazy_segments,producer_cache,recent_batches,round_writes}.py
    tests/unit/client/test_record_fields.py
    tests/unit/kafka/test_produce_codec.py
    tests/unit/native
    tests/unit/rpc/test_replica_codec.py
    tests/unit/storage/test_runs.py
    tests/unit/wire
    # It counts memory, which the sanitizers add to.
    -k 'not left_behind'
)
[ $# = 0 ] || tests=("$@")

# The build puts its extensions beside the sources, so it gets a copy of them.
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
mkdir "$folder/logd" "$folder/reports"
git ls-files -z --cached --others --exclude-standard |
    tar --create --null --files-from=- --ignore-failed-read | tar --extract -C "$folder/logd"
cd "$folder/logd"
export PYTHONPATH=$PWD:$PWD/client

settings=$("$python" -m tests.support.sanitizers "$folder/reports")
mapfile -t environment <<<"$settings"
status=0
env "${environment[@]}" tools/in_memory.sh "$python" -m pytest -q --hypothesis-profile=quick "${tests[@]}" || status=$?

# A node that a sanitizer has ended may look to its test like one that was killed.
if compgen -G "$folder/reports/*" >/dev/null; then
    cat "$folder"/reports/*
    echo "FAILED: the sanitizers have reported the faults above"
    exit 1
fi
exit "$status"
