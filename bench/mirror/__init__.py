"""`logd mirror` beside MirrorMaker. See `python -m bench.mirror --help`."""
