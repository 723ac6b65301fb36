"""Clients under measurement, each a worker process in the environment of what it drives.

    python -m bench.drivers.NAME TASK        TASK: bench.task.Task as JSON

A worker prints `ready` when it is connected and warm, waits for a line, measures, and prints its
Outcome as one line of JSON. It cleans up when its input ends. The drivers `turns` and `idle`
differ: they stay for many lines of input, and are measured from outside.
"""
