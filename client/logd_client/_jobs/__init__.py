"""What the synchronous and the asyncio `App` share, on the application's threads.

app                 an App without the waiting. Start here
queue               queues, tasks and added jobs without the waiting
blocking            what only the synchronous App has
connection          an App's way to its engine, which connects at its first use
options             the options of apps, queues, tasks and jobs
handler_types       the type of a handler that has a parameter `job`
missing_calls       errors for the calls that users of Celery and BullMQ try
sending             one job, from its caller to its acknowledgement
staged              jobs that go to the outbox, inside an SQL transaction
listing             goes through many jobs in steps; `failures` counts them by their error
event_stream        what both kinds of event stream share
schedules           the options of schedules; `cron_lines` rewrites those of other schedulers
schedule_plan       compares the declared schedules with the stored ones
schedule_keeper     carries that plan out, through a deploy
schedule_jobs       finds the unfinished job of a schedule that a deploy replaces
runner              one `App.run`, from declaring its queues to the last answer
worker_probe        the health of a worker
slots               runs the handlers; a `slot` is one unit of concurrency
handlers            which handler a record is for; `hooks` has the calls around it
outcomes            turns what a handler returns or raises into its job's answer
storing             holds that answer back until the handler's sends are stored
follow_ups          marks the jobs that handlers send, so that a full queue takes them
breakers            carries out what the circuit breakers decide
time_limit          holds a handler to its time limit
handler_thread      a thread for functions that block
executor_calls      the calls that a coroutine hands to threads
own_loop            a worker's event loop; `loop_guard` keeps jobs from ending it
django_connections  treats Django's connections in a job as in a request
reloading           runs the program again when a file changes
process_pool        the children for tasks with `process=True`; `child_process` is one of them
child               the program of a child; `main_thread` runs its functions
child_messages      what a worker and a child tell each other; `child_logging` adds the log
origins             where a task is declared, so that a child finds it again
"""
