"""The readers of this node's partitions. See docs/internals/loop.md.

`fetch_session` and `fetch_once` each serve one reader, and `waiting_readers` lets them share work.

a stream      `fetch_session`, `fetch_frames`
a request     `fetch_once`, `fetch_positions`, `read_once`
shared work   `waiting_readers`, `shared_reads`, `reader_listeners`
what is read  `visible_batches`, `queue_stream`
offsets       `offset_lookup`, `log_bounds`
"""
