"""Asks the admin port of a consumer or worker."""

import contextlib
import http.client
import json

from prometheus_client.parser import text_string_to_metric_families

from tests.support.quorum import PATIENCE_S, wait_for


class Probes:
    """A client of one admin port."""

    def __init__(self, address):
        self.address = address

    def get(self, path, method="GET"):
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=PATIENCE_S)) as it:
            it.request(method, path)
            response = it.getresponse()
            return response.status, response.read()

    def reasons(self, path):
        """The codes of a check's reasons; None: nobody listens."""
        try:
            status, body = self.get(path)
        except ConnectionError:
            return None
        codes = {reason["code"] for reason in json.loads(body).get("reasons", ())}
        assert status == (503 if codes else 200)
        return codes

    def is_alive(self):
        return self.reasons("/livez") == set()

    def wait(self, path, *codes):
        """Wait until a check has exactly these reasons; without any, until it passes."""
        wait_for(f"{path} has the reasons {codes}", lambda: self.reasons(path) == set(codes))

    def metric(self, name, **labels):
        """The sum of the series that have these labels."""
        families = text_string_to_metric_families(self.get("/metrics")[1].decode())
        samples = [sample for family in families for sample in family.samples]
        return sum(
            s.value for s in samples if s.name == name and labels.items() <= s.labels.items()
        )
