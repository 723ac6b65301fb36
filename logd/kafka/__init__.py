"""The edge for Kafka's clients: it translates their protocol into calls of `logd.node`.

Start with `apis`, the table of handlers. `server` accepts, `connection` keeps requests in order,
`stream` moves bytes, and `framing` and `codec` turn them into dicts by the tables in `schema`.
"""
