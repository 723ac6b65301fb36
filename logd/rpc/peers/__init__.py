"""gRPC between nodes: `handlers` answers other nodes, and `transport` calls them."""
