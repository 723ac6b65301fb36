"""A plain HTTP client of the schema registry."""

from __future__ import annotations

import json
from contextlib import closing
from http.client import HTTPConnection, HTTPSConnection

JSON = "application/vnd.schemaregistry.v1+json"


def record(*fields, name="Order", **defaults):
    """The body that registers an Avro record of string fields."""
    listed = [{"name": each, "type": "string"} for each in fields]
    listed += [{"name": each, "type": "string", "default": x} for each, x in defaults.items()]
    return {"schema": json.dumps({"type": "record", "name": name, "fields": listed})}


class Rest:
    """Makes each request on a new connection. `headers` are those of the last response."""

    def __init__(self, url, tls=None):
        self.address, self._tls = "127.0.0.1:" + url.rpartition(":")[2], tls

    def __call__(self, request, body=None, **headers):
        """The document of `GET /subjects`, or its `error_code` as a text such as "40401"."""
        status, document = self.send(request, body, **headers)
        if status == 200:
            return document
        assert str(document["error_code"]).startswith(str(status)), document
        assert document["message"]
        return str(document["error_code"])

    def send(self, request, body=None, **headers):
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        if body is not None:
            headers.setdefault("Content-Type", JSON)
        data = json.dumps(body).encode() if isinstance(body, dict) else body
        if self._tls:
            client = HTTPSConnection(self.address, context=self._tls, timeout=60)
        else:
            client = HTTPConnection(self.address, timeout=60)
        with closing(client):
            client.request(*request.split(), data, headers)
            response = client.getresponse()
            self.headers = response.headers
            return response.status, json.loads(response.read())
