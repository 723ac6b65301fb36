#!/usr/bin/env bash
# Usage: unless_passed.sh RECORD PATH... -- COMMAND...
# Runs a check, unless RECORD shows that it has passed on the same files below these paths.
# Compares names and contents: the times that make compares miss a deleted file.
set -euo pipefail

record=$1 paths=()
shift
while [[ $1 != -- ]]; do
  paths+=("$1")
  shift
done
shift

inputs=$(
  echo "$*"
  find "${paths[@]}" \( -name __pycache__ -o -name '*.egg-info' \) -prune -o \
    -type f -exec cksum {} + | LC_ALL=C sort
)
if [[ -f $record && $(<"$record") == "$inputs" ]]; then
  echo "${record##*/}: passed before, on the same files"
  exit 0
fi
rm -f "$record"
"$@"
mkdir -p "$(dirname "$record")"
echo "$inputs" >"$record"
