"""Runs any machine whose log is a partition. Nothing here knows a particular machine.

driver          one leadership of one partition: load, decide, append, answer. Start here
log             a machine's records as batches
drivers         the drivers of one kind on this node, and their clock
internal_topic  a topic that spreads keys over coordinators: its creation, and who coordinates
"""
