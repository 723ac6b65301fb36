"""The asyncio drivers between `_core` and a transport.

They run on the client's I/O thread, and unchanged in a simulation.

producer        sends batches
consumer        fetches records, and takes part in a group
transactional   a producer with a transactional id, which also commits a consumer's offsets
jobs            adds jobs, works on them, and inspects queues
admin           the calls of `Admin`
cluster         the connections to the nodes, and the metadata learned from them. Start here
conversation    a stream to one node, written and read side by side
retrying_calls  calls that any node may answer
retry_log       logs failed attempts without repeating itself
coordinator     calls to the coordinator of a group or a transactional id
offsets         asks the leaders of partitions for offsets
tasks           small operations on the tasks and events of the loop
ports           the clock and the randomness that an engine is handed
"""
