"""Sorts the tests into those of `make test` and those of `make test-slow`, by measured cost.

- `lists`: the two files of tests/tiers, and the tier that they give a test.
- `plugin`: marks the slow tests in pytest, and records what each test costs.
- `choice`: decides from those costs which tests are slow; `make tiers` writes its answer.
"""
