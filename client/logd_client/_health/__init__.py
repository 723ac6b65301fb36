"""The health checks and metrics of a process's consumers and workers."""

# monitor         watches the probes, and gives the verdicts. Start here
# probe           what the monitor asks of a run, and the list of the runs
# consumer_probe  that for a consumer; `_jobs.worker_probe` has that for a worker
# call_ages       how long calls have been going on
# metrics         the metrics, in Prometheus's text format
# endpoints       the paths and their responses, shared with the relay and the backup service
# server          HTTP on the I/O thread
