"""The longest steps of a node at each count of docs/reference/limits.md."""
