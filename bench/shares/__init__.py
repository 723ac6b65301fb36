"""Share groups on logd and on Kafka, with Java's share consumer."""
