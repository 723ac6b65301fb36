"""logd_client.sql against SQLite, PostgreSQL and a real node."""
