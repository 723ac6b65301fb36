"""examples/orders against SQLite, PostgreSQL and a real node."""
