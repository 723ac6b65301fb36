"""The program of docs/jobs/fastapi.md, put together as its reader would."""

import json
import re
import urllib.error
import urllib.request

from tests.support.nodes import ROOT

_API = "api = FastAPI("


class Guide:
    """The guide's examples, with `address` in place of the one that they name."""

    def __init__(self, address):
        text = (ROOT / "docs/jobs/fastapi.md").read_text().replace("localhost:7171", address)
        examples = re.findall(r"(?s)```python\n(.*?)```", text)
        main, worker, consumer, self.conftest, self.with_test_client, self.in_memory = examples
        self.with_worker = main.replace(_API, worker + _API)
        self.with_consumer = main.replace(_API, worker + consumer + _API)

    def save(self, folder, main):
        (folder / "main.py").write_text(main)
        (folder / "conftest.py").write_text(self.conftest)
        (folder / "test_routes.py").write_text(self.with_test_client)
        (folder / "test_in_memory.py").write_text(self.in_memory)


def http(url, body=None, kind="application/json"):
    """The status and the JSON of the response."""
    request = urllib.request.Request(f"http://{url}", body, {"Content-Type": kind})
    try:
        answer = urllib.request.urlopen(request, timeout=60)
    except urllib.error.HTTPError as error:
        answer = error
    except urllib.error.URLError as error:
        raise error.reason from None
    with answer:
        return answer.status, json.load(answer)
