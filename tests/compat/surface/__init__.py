"""The public surface of the last release."""
