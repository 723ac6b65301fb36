"""logd beside its peers, and beside another commit. README.md has the method."""
