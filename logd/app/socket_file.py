"""The place of `listeners.local`, the socket file whose callers are super users."""

from __future__ import annotations

import os
import socket
from pathlib import Path
from urllib.parse import quote

from logd.platform.system import SOCKET_PATH_BYTES_MAX


def free_socket_file(path: str) -> str:
    """Return gRPC's address for `path`. Raises OSError that says why no socket can be there.

    Only a socket that nobody listens on, as after a kill, is removed.
    """
    file = Path(path)
    if len(os.fsencode(path)) > SOCKET_PATH_BYTES_MAX:
        raise OSError(f"the path is longer than {SOCKET_PATH_BYTES_MAX} bytes")
    with socket.socket(socket.AF_UNIX) as trial:
        trial.setblocking(False)
        if file.is_socket():
            try:
                trial.connect(path)
            except ConnectionRefusedError:
                file.unlink()
            else:
                raise OSError("another process listens there")
        elif os.path.lexists(path):
            raise OSError("another kind of file is there")
        # gRPC does not say why it cannot bind.
        trial.bind(path)
    file.unlink()
    return "unix:" + quote(os.fsencode(path))
