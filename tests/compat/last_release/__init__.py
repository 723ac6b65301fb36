"""The tests of the last release, run against the product of this checkout."""
