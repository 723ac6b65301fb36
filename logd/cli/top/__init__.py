"""The work of `logd top`."""
