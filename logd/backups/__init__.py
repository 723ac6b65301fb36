"""What `logd backup` does. docs/operating/backups.md has the format, and decision 42 the reasons.

creating, restoring   the two commands, as coroutines
topic_restoring       the restore of one topic into a running cluster
choosing, log_filling which backup a restore takes, and how it writes the logs
calls                 their calls, each sent to the node that can answer it
folder                the manifests and chunks in a store
earlier, pruning      what a new backup builds on, and what is deleted after it
merging, thinning, sweeping   the rules for small chunks, old backups and unused chunks
targets               which store a command names
store, bucket         objects in a directory, and in a bucket
lease, bucket_errors  a bucket's one writer, and what its errors mean
threads               blocking calls that do not delay the exit
"""
