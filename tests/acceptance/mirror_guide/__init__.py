"""The commands of docs/migrating/kafka-move.md, run as printed between real clusters."""
