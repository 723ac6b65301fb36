"""The migrations of the application `logd`."""
