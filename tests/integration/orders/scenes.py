"""What the tests of examples/orders share with their victim."""

import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
EXAMPLE = ROOT / "examples/orders"


def recipes(url, providers):
    """The names that docs/guarantees.md defines. `deliver` calls each recipe for a name."""
    page = (ROOT / "docs/guarantees.md").read_text().replace("sqlite:///bank.db", url)
    program = "\n".join(re.findall(r"(?s)```python\n(.*?)```", page))
    program = program.replace("CREATE TABLE", "CREATE TABLE IF NOT EXISTS")
    exec(program, names := {"__name__": "recipes", "providers": providers})
    names["deliver"] = {
        "credit": lambda name: names["credit"](name, name, 10),
        "refund": names["refund"],
        "collect": names["collect"],
    }
    return names
