"""What backups cost. See `python -m bench.backups --help`."""
