"""What `logd backup` does. docs/operating/backups.md has the format, and decision 42 the reasons.

creating, restoring   the two commands, as coroutines
calls                 their calls, each sent to the node that can answer it
folder                the files of a backup directory
"""
