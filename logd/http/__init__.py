"""HTTP/1.1: the admin port with health and metrics, and the port of the schema registry."""
