"""The I/O of a consumer. Its decisions are in `_core.consumer`.

engine            drives the subscriptions over fetch streams. Start here
fetch_link        the stream to one node: partitions and credit out, batches in
fetched_records   takes large batches out of a response with one copy
position_lookup   finds where to begin a partition that has no position
topic_watch       acts on topics that grow, shrink or are deleted
reading_watch     logs partitions that stand still
outage_check      tells an outage from the end of the data, for `consumer_timeout_ms`
probes            reads single offsets, apart from the consumer's own reading
status            how a consumer stands, in plain values
dead_letters      sends records that could not be handled to a topic of their own
group             the membership of a group: heartbeats, and handing partitions over
group_config      what the application tells a member
group_offsets     reads and commits the group's offsets
auto_commit       the commits that a consumer makes by itself
held_commits      commits that wait for slow sends, apart from those of other partitions
send_waits        how a commit waits for the sends of handlers
assignment_watch  tells a member with nothing to read from one whose partitions are still to come
group_log         what a member logs
"""
