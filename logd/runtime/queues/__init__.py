"""Runs the queues whose partitions this node leads. See docs/internals/queues.md.

`logd.queues` decides without I/O. This package gives it batches, frames and time, appends its turns
to the partition, and sends its replies when those are committed. Four protocols join the parts:

    Partition --Decider--> QueueDriver <--Store-- Dispatcher <--Leader-- Link
                                                      +--QueueListener--> movers, expiry

coordinator   which driver has which partition; the produce path of queues
driver        one leadership: the partition as the dispatcher's store, and checkpoints
dispatcher    gives the machine its turns, and answers when they are committed. Start here
turns         when the queues of a node take their turns
clock         the time of one queue
intake        batches whose check takes several steps of the loop, or waits for earlier ones
arriving      large batches that enter the machine over several iterations
listeners     how other work attaches to a queue
link          one stream of a session
results       tells callers how jobs have ended, from memory
inspection    describes jobs from the state and the log
event_reader  serves a call for events, which `event_scan` reads from the log
event_seals   ties the cursors of events to the log's history
delivery      reads the records of jobs
revised       lays the amendments, notes and priorities of jobs over those records
loading       finds the last checkpoint, and replays from it
options       reads the headers of a produced batch; `job_terms` has deduplication and removals
roles         which of its records are schedules, jobs of flows, or reports
schedules     when a schedule ticks, and the job of a tick
cron          the ticks of a cron line in a zone; `cron_faults` says why a line is refused
chains        the records of schedules whose jobs clients add
flows         checks a flow, and makes the records that are sent on and reported
fields        the headers of one such record
children      reads the outcomes of children from the log
staged        reads the children that were sent with a flow's root
move_waiter   waits until owed children and reports have reached their queues
codec         turns and checkpoints as control batches; `checkpoint_progress` tracks the next one
key_purge     discards the jobs of one key
state_budget  refuses new jobs when the states of the queues take too much memory
small_reserve  the reserve of small partitions
watch         metrics
"""
