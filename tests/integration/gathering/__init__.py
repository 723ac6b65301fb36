"""The compiled produce path against its definition in Python."""
