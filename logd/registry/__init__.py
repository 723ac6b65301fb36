"""The REST API of the schema registry, apart from its transports: HTTP and a gRPC call."""
