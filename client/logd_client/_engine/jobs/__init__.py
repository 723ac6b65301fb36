"""The I/O of an `App`. docs/internals/queues.md follows one job through it.

app            declares queues, adds jobs, and keeps workers and waiters. Start here
queue_setup    makes a queue exist with the settings that a program declares
envelope       a job on its way to its queue
flows          turns a job with children into one batch
planned_jobs   adds jobs in batches that another process can repeat, for the relay
job_receipt    where a job that was sent is
job_results    waits for jobs to end
worker         a session at every partition of a worker's queues, and the jobs that are ready
work_link      carries one session to whichever node leads its partition
work_streams   lets the sessions at one node share a stream
job_children   loads the children of a parent before its handler starts
job_failures   fetches dead letters for `on_failed`
queue_admin    inspects and changes a queue, at the leader of each partition
queue_events   reads the events of a queue
queue_keys     finds the keys with the most waiting jobs
queue_workers  lists the workers of a queue
flow_walk      finds the jobs of a flow in all their queues, and cancels them
"""
