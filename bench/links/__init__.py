"""logd's client beside confluent-kafka on slow and on distant links."""
