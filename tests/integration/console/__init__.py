"""The console over HTTP, against real nodes."""
