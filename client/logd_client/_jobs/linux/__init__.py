"""The calls of a worker that only Linux has: to tie, measure and kill processes."""
