"""One partition of a queue, as a machine without I/O. See docs/internals/queues.md.

A job is a record, and its offset identifies it. Whatever happens to a job afterwards is a step,
such as `Leased` or `Settled`. The steps that are decided together form a turn, which is appended to
the same log as the jobs. The state is the sum of all steps, so any replica can rebuild it and lead.

queue       decides: arrivals, frames and time in, turns and replies out. Start here
decisions   its base: the open turn and the replies
state       what the log says; only steps change it
jobs        its base: the data, and the moves between its containers
steps       the decisions as they are logged; `step_sizes` keeps each within a record
work        what a session is told; the frames are in `logd.model.work`
arrivals    how a batch becomes jobs
schedules   names and next ticks
chains      schedules whose jobs clients add
flows       parents and children, and when a hold ends
open_flows  flows that take children at run time; `dependencies` has their data
forwards    the ticks, children and reports that are owed to queues
sessions    who is connected, and until when
rate        the limit on starts; `charges` has what each lease uses of it
lengths     the limits on waiting jobs
unreported  the dead letters that no worker knows of
listing     counts and pages of jobs
history     what steps say about a job
events      what steps say to a reader of events
workers     who holds which jobs
checkpoint  the state as named columns, and back; `columns` has their encodings
job_columns its part for ended jobs, tries, revisions, positions and deduplication ids

`waiting`, `timers`, `ended`, `totals`, `minutes`, `revisions`, `deduplication`, `offset_map` and
`offsets` are the containers of the state, with `job_ids`, `offset_texts`, `offset_rows` and
`pending_dead_letters`. The large ones are built on `sorted_pairs`, `text_block` and `packing`.
"""
