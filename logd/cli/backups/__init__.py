"""What `logd backup` does. docs/operating/backups.md has the format, and decision 42 the reasons.

creating, restoring   the two commands, as coroutines
calls                 their calls, each sent to the node that can answer it
folder                the manifests and chunks in a store
targets               which store a command names
store, bucket         objects in a directory, and in a bucket
lease, bucket_errors  a bucket's one writer, and what its errors mean
threads               blocking calls that do not delay the exit
"""
