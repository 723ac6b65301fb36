"""The command line: argv, environment and profiles to client calls and to a node.

Start with `main`, the root command, and `tree`, which imports each command on demand. A command has
up to three modules: a noun declares its options (`topic`), a `_view` prints (`topic_view`), and a
gerund does the work (`trimming`). Commands import the last two late, to keep the start fast.

All commands share `options`, `settings`, `connect`, `output`, `streams`, `signals` and `exits`.
"""
