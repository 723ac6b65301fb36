"""One partition of a queue, as a machine without I/O. See docs/internals/queues.md.

A job is a record, and its offset identifies it. Whatever happens to a job afterwards is a step,
such as `Leased` or `Settled`. The steps that are decided together form a turn, which is appended to
the same log as the jobs. The state is the sum of all steps, so any replica can rebuild it and lead.

queue       decides: arrivals, frames and time in, turns and replies out. Start here
leasing     its base that gives jobs to sessions
answers     its base that takes what workers send
changes     its base for operators and movers
expiry      its base for ttls
decisions   the base of those: the open turn and the replies
state       what the log says; only steps change it
jobs        its base: the data, and the moves between its containers
steps       the decisions as they are logged; `step_sizes` keeps each within a record
work        what a session is told; the frames are in `logd.model.work`
arrivals    how a batch becomes jobs
duplicates  what becomes of arrivals with a deduplication id
urgency     how much a batch is needed for a backlog to shrink
schedules   names and next ticks
chains      schedules whose jobs clients add
flows       parents and children, and when a hold ends
open_flows  flows that take children at run time; `dependencies` has their data
forwards    the ticks, children and reports that are owed to queues
sessions    who is connected, and until when
shares      divides the jobs of one turn among the sessions
rate        the limit on starts; `charges` has what each lease uses of it
key_search  which jobs are next in a fair queue, or under limits for each key
key_lines   the waiting jobs of each key, and whose turn it is
key_rate    the limit on the starts of each key
lengths     the limits on waiting jobs
kept        which ended jobs may be dropped; `removal` has the rules of single jobs
unreported  the dead letters that no worker knows of
listing     counts and pages of jobs
traffic     recent rates
footprint   an estimate of the state's memory
history     what steps say about a job
events      what steps say to a reader of events
workers     who holds which jobs
checkpoint  the state as named columns, and back; `columns` has their encodings

`job_columns` has a checkpoint's columns for single jobs, and `key_columns` those for keys.

`waiting`, `timers`, `ended`, `totals`, `minutes`, `revisions`, `deduplication`, `job_ids` and
`pending_dead_letters` are the parts of the state. The large ones are built on `containers`.
"""
