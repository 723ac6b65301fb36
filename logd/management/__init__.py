"""The reading routes of RabbitMQ's management API. See decision 123."""
