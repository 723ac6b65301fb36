"""What differs between Linux, macOS and Windows, for the node and the commands.

No other module of `logd` names a call that only Linux has, and no command for a cluster names one
that Windows lacks. Each module here chooses by the names that Python has, and not by the system's
name alone.

    files        syncs that reach the medium, and reserved space
"""
