"""The I/O of a producer. Its decisions are in `_core.producer`.

engine        drives the sender: gives it metadata and time, and hands its batches to links
produce_link  the stream to one node: batches out, results back
questions     the questions for the ends of jobs on such a stream
lender        when callers may write to the streams themselves; see `logd_client._loan`
"""
