"""The composition root: the only package that names concrete classes for a real node.

process        a process that runs one node: signals and event loop
collector      when the garbage collector runs in it
assembly       the node on real files, threads and sockets
listeners      its servers, and the limits that they share
tls            their certificates, and when those are reread
issuer         the requests and files that bring the issuers' keys
tier_bucket    the requests to the bucket of tiered topics
announcements  what the log says about their addresses
socket_file    the place of `listeners.local`, whose callers are super users
"""

from __future__ import annotations

from logd.app.assembly import running_node
from logd.app.process import run, serve

__all__ = ["run", "running_node", "serve"]
