"""Many producers that each send a little: one record in each request."""
