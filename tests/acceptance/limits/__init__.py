"""Loads that take real nodes to each count of docs/reference/limits.md, and a probe of steps."""
