"""An S3 server in memory, whose answers a test can replace. Use it inside `s3.loopback_only`."""

import contextlib
import hashlib
import http.server
import re
import threading
from urllib.parse import parse_qsl, urlsplit

from tests.support import s3


@contextlib.contextmanager
def mocked(handler):
    """Serve with this handler. Yields a client's variables."""
    with http.server.HTTPServer(("127.0.0.1", 0), handler) as mock:
        threading.Thread(target=mock.serve_forever, args=[0.01]).start()
        try:
            yield s3.variables(mock.server_port)
        finally:
            mock.shutdown()


def xml(name, *children, **fields):
    inner = "".join([*children, *(xml(field, str(value)) for field, value in fields.items())])
    return f"<{name}>{inner}</{name}>"


def error(status, code, message=""):
    return status, xml("Error", Code=code, Message=message).encode()


class MockBucket:
    """One bucket. `quirk(request)` may change a request, or return its status and body."""

    def __init__(self):
        self.objects = {}
        self.quirk = lambda _request: None

    def tag(self, key):
        return hashlib.sha256(self.objects[key]).hexdigest() if key in self.objects else None

    def answer(self, request):
        key, headers = request.key, request.headers
        if request.command == "POST":
            keys = re.findall("<Key>([^<]+)", request.body.decode())
            self.objects = {key: data for key, data in self.objects.items() if key not in keys}
            return 200, xml("DeleteResult", *(xml("Deleted", Key=key) for key in keys)).encode()
        if request.command == "PUT":
            is_conditional = "If-Match" in headers or "If-None-Match" in headers
            if is_conditional and headers.get("If-Match", "").strip('"') != (self.tag(key) or ""):
                return error(412, "PreconditionFailed")
            self.objects[key] = request.body
            return 200, b""
        if not key:
            return 200, xml("ListBucketResult", *self._entries(request.query["prefix"])).encode()
        return (200, self.objects[key]) if key in self.objects else error(404, "NoSuchKey")

    def _entries(self, prefix):
        for key, data in self.objects.items():
            if key.startswith(prefix) and "/lease/" not in key:
                yield xml("Contents", Key=key, Size=len(data), LastModified="2026-01-01T00:00:00Z")

    def serving(self):
        bucket = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                url = urlsplit(self.path)
                self.key = url.path.removeprefix(f"/{s3.BUCKET}").lstrip("/")
                self.query = dict(parse_qsl(url.query))
                self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                status, body = bucket.quirk(self) or bucket.answer(self)
                self.send_response_only(status)
                self.send_header("ETag", f'"{bucket.tag(self.key)}"')
                self.send_header("Content-Length", len(body))
                self.end_headers()
                with contextlib.suppress(ConnectionError):
                    self.wfile.write(body)

            do_PUT = do_POST = do_GET

        return mocked(Handler)
