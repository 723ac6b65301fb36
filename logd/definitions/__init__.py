"""Importing and exporting RabbitMQ's `definitions.json`. See decision 122.

`document` reads a file. `access`, `policies` and `topology` each compare their lists with the
cluster and add to a `plan`, which is applied only when all of them have passed.
"""
