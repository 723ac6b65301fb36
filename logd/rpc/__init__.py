"""The gRPC edge: translates protobuf to the operations of `logd.node.services`, and back.

Start with `methods`, the table of all RPCs.

handshake, produce, fetch, plain, offsets, group, admin, quorum   the handlers, over `edge`
api                                   method tables and streams, free of gRPC for the simulation
server, binding, transport, probes    those tables on a gRPC server
parsing, errors                       bytes to requests, exceptions to statuses
peers                                 what nodes send to each other
"""
