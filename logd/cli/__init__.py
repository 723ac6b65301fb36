"""The command line: argv, environment and profiles to client calls and to a node.

Start with `main`, the root command, and `tree`, which imports each command on demand. A command is
declared in `commands`, and imports its action and its view late, to keep the start fast. For the
same reason, no `__init__` here holds code.

commands                    options and help of each command
actions                     work that takes more than a call or two of the client
benchmark, local            the work of `logd bench` and `logd dev`
top                         the sampling and the loops of `logd top`
views                       what commands print
terminal                    output formats, status lines and completion
connection                  settings, clients and the time limit
input                       parsers of arguments, stdin, passwords and files
process                     start, imports, signals and streams of the process
options, exits              global options and exit codes
contradictions              flags that exclude each other in any command
node_for_tests              the child process of `logd.testing.serve`
console_process             the console of `logd serve --dev` and `logd dev up`
"""
