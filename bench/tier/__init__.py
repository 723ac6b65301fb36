"""The benchmark of tiered storage."""
