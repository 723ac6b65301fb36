"""The calls of a worker that only Linux has.

processes  starts processes that do not outlive this one, and measures them
keeper     a program that runs a command, and kills it with all that it has started
"""
