"""One program of BullMQ's, on bullmq-logd and on Redis."""
