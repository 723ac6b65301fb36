"""Classic groups: Kafka's protocol in which one member, the leader, assigns the partitions.

    state       event                                         next        effect
    (none)      Join                                          JOINING
    JOINING     all have joined, or the rebalance timeout     SYNCING     new generation; Joined
    SYNCING     Sync of the leader                            STABLE      `ClassicKept`; Synced
    SYNCING     the rebalance timeout                         JOINING     silent members go
    STABLE      Join of the leader                            JOINING
    STABLE      Join of a restarted static member             STABLE      `ClassicKept`; Joined
    any         a member comes, changes, leaves or times out  JOINING     waiting Syncs are refused
    any         the last member goes                          (none)      `GroupEpoch`, a tombstone

The log holds the last generation that has an assignment. A rebalance is volatile: no member gets
an assignment from it before its record is committed, so a new coordinator resumes the generation
before. Join and Sync carry a ticket, and each ticket gets one answer through `take_answers`.

    requests    events and answers
    group       the states of one group
    groups      all classic groups of a partition: admission, records and timers
    handler     where requests arrive; classic members in a mixed group
    conversion  from a classic group to a mixed one, and back
    consumers   the bytes of the protocol type "consumer"
"""
