"""Many clients on one node: `python -m bench.crowd`."""
