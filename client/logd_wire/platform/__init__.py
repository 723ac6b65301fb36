"""What differs between Linux, macOS and Windows, for the client.

No other module of the client names a call that one of them lacks. Each module here chooses by the
names that Python has, and not by the system's name alone.
"""
