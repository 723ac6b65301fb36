"""A proxy that ends TLS and removes a prefix, with the headers of the console's guide."""

import asyncio
import ssl
from contextlib import asynccontextmanager, closing, suppress


@asynccontextmanager
async def tls_proxy(pair, target_port, prefix):
    """Yields its port on loopback. A connection carries one request."""
    added = f"X-Forwarded-Proto: https\r\nX-Forwarded-Prefix: {prefix}\r\nConnection: close"
    tasks = set()

    async def copy(reader, writer):
        with closing(writer), suppress(OSError):
            while data := await reader.read(65_536):
                writer.write(data)

    async def serve(reader, writer):
        tasks.add(asyncio.current_task())
        with closing(writer), suppress(OSError, EOFError, asyncio.CancelledError):
            first, *headers = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
            method, path, version = first.split()
            if not path.startswith(f"{prefix}/"):
                writer.write(b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n")
                return
            kept = [each for each in headers if not each.lower().startswith("connection:")]
            head = [f"{method} {path.removeprefix(prefix)} {version}", *kept, added, "", ""]
            answers, requests = await asyncio.open_connection("127.0.0.1", target_port)
            requests.write("\r\n".join(head).encode())
            await asyncio.gather(copy(reader, requests), copy(answers, writer))

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pair.cert, pair.key)
    server = await asyncio.start_server(serve, "127.0.0.1", 0, ssl=context)
    try:
        yield server.sockets[0].getsockname()[1]
    finally:
        server.close()
        for each in tasks:
            each.cancel()
        await asyncio.gather(*tasks)
