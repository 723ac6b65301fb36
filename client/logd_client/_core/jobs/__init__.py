"""The format of jobs, and the decisions of a worker. See docs/internals/queues.md.

job_format      a job as a record: its arguments as JSON, and the limits on its options
job_signature   converts arguments and results by the annotations of a handler
job_types       how a value of an annotated type becomes JSON, and back
job_values      whether a value survives that conversion
job_key         takes a job's key from an argument of its task
job_conditions  conditions that select jobs, such as `error~Timeout`
event_cursor    the place of a reader in a queue's events
work_session    a worker's session at one partition: leases in, outcomes out. Start here
work_reports    the progress and log lines that wait for a session's next frame
work_windows    how many jobs a worker asks of each partition
work_shares     the same where some queues may use only a part of the handlers
work_agenda     when a worker has to look at each session again
"""
