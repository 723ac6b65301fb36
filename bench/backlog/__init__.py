"""What a deep backlog of jobs costs: `python -m bench.backlog`."""
