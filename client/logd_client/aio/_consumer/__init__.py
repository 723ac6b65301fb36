"""The parts of the asyncio `Consumer` that wait. `logd_client._consumer` has the rest.

calls    the calls that wait
units    the units of work around the batches of `run`
waiting  how a task waits for records

`make sync-admin` generates the synchronous `calls` and `units` from these.
"""
