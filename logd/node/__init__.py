"""The service layer that every protocol edge calls. Start with `services`.

node                               starts and stops one node; `gauges` measures it
services                           the services, as an edge receives them
tcp_listener                       the connections of a listener for Kafka or AMQP
catching_up                        lets the connections that a rate has slowed finish before a stop
single_publish                     publishes one message without an AMQP connection
records, topics, groups            operations: each takes the caller, checks, authorizes and acts
classic_groups                     the same for the members of Kafka's classic groups
share_groups                       the same for the members and sessions of share groups
transactions                       the same for transactional ids
queues, worker_link                the same for jobs and workers
messages, parcels                  the same for publishing and consuming messages
security                           the same for users, access rules and the mode
quotas, throttle_rates             the same for quotas, and for Kafka's throttle rates
backups, mirrors                   the same for backups and restores, and for mirrored topics
tier                               the same for tiered storage
schemas, schema_intake             the same for the schema registry
topology, policies                 the same for exchanges, bindings, declared queues and policies
monitoring                         what monitoring tools may see of queues, exchanges and nodes
status                             the status of all nodes and of their AMQP connections
logins                             who a caller is: passwords, certificates, SASL
encoded_topics, topic_finder       metadata as bytes, for edges; the topics that a caller may see
cluster                            operations on the nodes, the quorum and this node's settings
protection, queue_changes          the check of `deletion.protection`; changes of a queue's jobs
consumer_timeouts, quorum_queues   the consumer timeout and the type of a queue
new_partitions                     waits until a new partition can answer
new_names, topic_checks            the name of a new topic; checks of requests about topics
topology_rights, schema_rights     rights on queues and exchanges, and on subjects
writer                             the write path of one stream, with its byte budget
gathering                          the compiled path of small requests, for all streams
tick                               pauses that let many producers share a wake-up and a commit
poller                             the read path of a client that asks for each response
flows, large_batches               what a batch needs if it has schedules or flows, or is large
batch_parts                        joins the parts of a large batch that is restored or mirrored
transaction_gauges                 the state of transactions, for metrics and health checks
shared_use                         the same for the limits that teams share
client_calls, connections          the limits that clients share, and the operators' reserve
access, audit                      rights, and the record of denials and changes
broker                             the runtime behind one facade, without checks; not for edges
topic_commands, log_maintenance    its parts for topics, and for trimming and compacting logs
metered_scheduler                  the scheduler, with the rates of client connections
tls_transport, socket_transport    their sockets, with and without TLS
scheduler                          gives each connection its share of the loop
client_totals                      the bytes of each user and client id
accepting                          takes the TCP connections of a listener
admission, sockets                 for listeners: calls under way, ports
client_warnings                    warnings about what clients send, at a bounded rate
caller, checks, limits, incidents  who calls, what a request may contain, which errors are shown

No module imports one above it, and none knows a wire protocol.
"""
