"""Deletes the oldest records of this node's logs. Start with `reclaimer`.

by time and size  `reclaimer`, `queue_needs`
on a full disk    `early_retention`, `disk_holders`
on request        `trimming`
for operators     `housekeeping`, `previews`
"""
