"""Hundreds of connections on raw sockets, for the benchmarks and the test of overload."""
