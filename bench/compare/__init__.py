"""The working tree beside a commit: CPU time and Python calls for each message."""
