"""The benchmarks of the schema registry."""
