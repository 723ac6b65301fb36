"""BullMQ on logd beside BullMQ on Redis. The method is in docs/operating/performance.md."""
