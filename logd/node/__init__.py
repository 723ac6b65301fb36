"""The service layer that every protocol edge calls. Start with `services`.

node                               starts and stops one node; `gauges` measures it
services                           the services, as an edge receives them
tcp_listener                       the connections of a listener for Kafka or AMQP
records, topics, groups, cluster   operations: each takes the caller, checks, authorizes and acts
classic_groups                     the same for the members of Kafka's classic groups
transactions                       the same for transactional ids
queues                             the same for workers and jobs
messages                           the same for publishing and consuming messages
topology, topology_rights          the same for exchanges, bindings and declared queues
security                           the same for users, access rules and the mode
backups                            the same for backups and restores
logins                             who a caller is: passwords, certificates, SASL
encoded_topics, topic_finder       metadata as bytes, for edges; the topics that a caller may see
protection, queue_changes          the check of `deletion.protection`; changes of a queue's jobs
consumer_timeouts, new_names       the consumer timeout of a queue; the name of a new topic
writer                             the write path of one stream, with its byte budget
client_calls, connections          the limits that clients share, and the operators' reserve
access, audit                      rights, and the record of denials and changes
broker                             the runtime behind one facade, without checks; not for edges
topic_commands, log_maintenance    its parts for topics, and for trimming and compacting logs
metered_scheduler                  the scheduler, with the rates of client connections
socket_transport                   their sockets
scheduler                          gives each connection its share of the loop
accepting                          takes the TCP connections of a listener
admission, sockets                 for listeners: calls under way, ports
caller, checks, limits, incidents  who calls, what a request may contain, which errors are shown

No module imports one above it, and none knows a wire protocol.
"""
