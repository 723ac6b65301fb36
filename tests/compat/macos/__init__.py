"""logd on Linux without what macOS lacks: see `tools.like_macos`."""
