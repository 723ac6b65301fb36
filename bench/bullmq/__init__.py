"""BullMQ on logd beside BullMQ on Redis. The method is in bench/README.md."""
