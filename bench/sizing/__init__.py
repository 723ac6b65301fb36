"""The figures of docs/operating/sizing.md."""
