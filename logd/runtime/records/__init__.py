"""One partition of this node: records in, records out.

Start with `partition`, which serves producers and consumers over a `replica`. `disk_driver` is the
one writer of the data directory. `fetch_session` and `fetch_once` each serve one reader, and
`waiting_readers` lets them share their work.
"""
