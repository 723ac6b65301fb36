#!/usr/bin/env bash
# Runs a command with its temporary files in memory, where /dev/shm has room and may hold programs.
# Tests sync and delete many files, and a disk that stalls on that makes their nodes miss heartbeats.
# Tests of power losses and full disks mount file systems of their own.
set -euo pipefail

# A terminal of macOS allows 256 open files, and a test may hold both ends of more connections.
if [[ $(ulimit -S -n) == 256 ]]; then
  ulimit -S -n 4096 || true
fi

if [[ $(uname -s) == Darwin ]]; then
  # macOS has no /dev/shm, and its own TMPDIR leaves no room for the path of a Unix socket.
  parent=/private/tmp
else
  parent=/dev/shm
  needed_kib=$((6 * 1024 * 1024))
  free_kib=$(df --output=avail -k /dev/shm 2>/dev/null | tail -n 1) || free_kib=0
  if [[ -n ${TMPDIR:-} ]] || ((free_kib < needed_kib)) || grep -qs ' /dev/shm .*noexec' /proc/mounts; then
    exec "$@"
  fi
fi
TMPDIR=$(mktemp -d "$parent/logd.XXXXXX")
export TMPDIR
trap 'rm -rf "$TMPDIR"' EXIT
"$@"
