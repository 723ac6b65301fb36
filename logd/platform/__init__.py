"""What differs between Linux, macOS and Windows, for the node and the commands.

No other module of `logd` names a call that only Linux has, and no command for a cluster names one
that Windows lacks. Each module here chooses by the names that Python has, and not by the system's
name alone.

* `boot`: the boot's id, and a clock that counts a suspend.
* `cgroups`: the memory limits of a container.
* `files`: syncs that reach the medium, and reserved space.
* `inner_sockets`: private sockets between a gRPC port and grpcio.
* `polling`: the scheduler's pollers.
* `processes`: finding and holding the processes of `logd dev`.
* `resources`: the limit of open files, and the C library's heaps.
* `system`: whether this is Linux, and facts of its sockets.
"""
