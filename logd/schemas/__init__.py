"""Parses and compares the schemas of the registry.

* `checker`: the node's side, which needs none of the libraries.
* `child`: the process that does the work, within limits.
* `avro`, `json_schema`, `protobuf`: the formats. Each has `parse` and `problems`.
* `documents`: the JSON text of the first two.
* `avro_forms`: an Avro schema as JSON values, with or without its references.
* `json_rules`: whether one JSON Schema accepts all that another does.
"""
