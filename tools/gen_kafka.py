"""Write the tables of logd/kafka/schema from the message definitions in a kafka-clients jar.

    python -m tools.gen_kafka PATH/kafka-clients-4.3.1.jar

Only the wire format is taken: names, types, versions, tags and defaults.
"""

from __future__ import annotations

import argparse
import json
import re
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

TARGET = Path(__file__).parent.parent / "logd" / "kafka" / "schema"

#: The oldest and the newest served version of each API, by the module that holds its table.
SERVED = {
    "records": {
        "Produce": (3, 12),
        "Fetch": (4, 17),
        "ListOffsets": (1, 11),
        "Metadata": (0, 13),
        "InitProducerId": (0, 5),
        "OffsetForLeaderEpoch": (2, 4),
        "DeleteRecords": (0, 2),
    },
    "groups": {
        "OffsetCommit": (2, 9),
        "OffsetFetch": (1, 9),
        "FindCoordinator": (0, 6),
        "JoinGroup": (0, 9),
        "Heartbeat": (0, 4),
        "LeaveGroup": (0, 5),
        "SyncGroup": (0, 5),
        "DescribeGroups": (0, 6),
        "ListGroups": (0, 5),
        "DeleteGroups": (0, 2),
        "OffsetDelete": (0, 0),
        "ConsumerGroupHeartbeat": (0, 1),
        "ConsumerGroupDescribe": (0, 1),
    },
    "shares": {
        "ShareGroupHeartbeat": (1, 1),
        "ShareGroupDescribe": (1, 1),
        "ShareFetch": (1, 2),
        "ShareAcknowledge": (1, 2),
        "DescribeShareGroupOffsets": (0, 1),
        "AlterShareGroupOffsets": (0, 0),
        "DeleteShareGroupOffsets": (0, 0),
    },
    "transactions": {
        "AddPartitionsToTxn": (0, 3),
        "AddOffsetsToTxn": (0, 4),
        "EndTxn": (0, 5),
        "TxnOffsetCommit": (0, 5),
        "DescribeProducers": (0, 0),
        "DescribeTransactions": (0, 0),
        "ListTransactions": (0, 1),
    },
    "admin": {
        "CreateTopics": (2, 7),
        "DeleteTopics": (1, 6),
        "CreatePartitions": (0, 3),
        "DescribeConfigs": (1, 4),
        "AlterConfigs": (0, 2),
        "IncrementalAlterConfigs": (0, 1),
        "DescribeLogDirs": (1, 4),
        "DescribeCluster": (0, 1),
        "DescribeQuorum": (0, 2),
        "DescribeTopicPartitions": (0, 0),
        "DescribeClientQuotas": (0, 1),
        "AlterClientQuotas": (0, 1),
        "ElectLeaders": (0, 2),
        "AlterPartitionReassignments": (0, 0),
        "ListPartitionReassignments": (0, 0),
    },
    "access": {
        "ApiVersions": (0, 4),
        "SaslHandshake": (0, 1),
        "SaslAuthenticate": (0, 2),
        "DescribeAcls": (1, 3),
        "CreateAcls": (1, 3),
        "DeleteAcls": (1, 3),
        "DescribeUserScramCredentials": (0, 0),
        "AlterUserScramCredentials": (0, 0),
    },
}


def _within(text: str, served: list[int]) -> list[int]:
    if text == "none":
        return []
    first, _, last = text.replace("+", "-999").partition("-")
    return [version for version in served if int(first) <= version <= int(last or first)]


def _default(field: dict[str, Any]) -> object:
    text = str(field.get("default", ""))
    if text.lower() in {"null", "true", "false"}:
        return json.loads(text.lower())
    return int(text, 0) if text and "int" in field["type"] else text


def _lines(
    fields: list[dict[str, Any]], shared: dict[str, Any], served: list[int], depth: int
) -> Iterator[str]:
    for field in fields:
        if not (versions := _within(field["versions"], served)):
            continue
        element = field["type"].removeprefix("[]")
        inner = field.get("fields") or shared.get(element, [])
        words = [
            re.sub(r"(?<=[a-z])(?=[A-Z])", "_", field["name"]).lower(),
            field["type"].replace(element, "struct") if inner else field["type"],
        ]
        if versions != served:
            words.append(f"in={versions[0]}-{versions[-1]}")
        if nullable := _within(field.get("nullableVersions", "none"), versions):
            words.append(f"null={nullable[0]}-{nullable[-1]}")
        if "tag" in field:
            words.append(f"tag={field['tag']}")
        if (default := _default(field)) or default is None:
            words.append(f"default={json.dumps(default)}")
        yield "  " * depth + " ".join(words)
        yield from _lines(inner, shared, versions, depth + 1)


def _table(jar: zipfile.ZipFile, name: str, first: int, last: int) -> Iterator[str]:
    served = list(range(first, last + 1))
    for side in ("Request", "Response"):
        text = jar.read(f"common/message/{name}{side}.json").decode()
        spec = json.loads(re.sub(r"(?m)^\s*//.*", "", text))
        if side == "Request":
            flexible = _within(spec["flexibleVersions"], served)
            suffix = f" flexible={flexible[0]}-{last}" if flexible else ""
            yield f"{name} {spec['apiKey']} in={first}-{last}{suffix}"
        yield f"  {side.lower()} struct"
        shared = {each["name"]: each["fields"] for each in spec.get("commonStructs", [])}
        yield from _lines(spec["fields"], shared, served, 2)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tools.gen_kafka", description=__doc__)
    parser.add_argument("jar", type=Path, help="kafka-clients from Maven Central")
    path: Path = parser.parse_args().jar
    if not zipfile.is_zipfile(path):
        parser.error(f"{path} is not a jar")
    with zipfile.ZipFile(path) as jar:
        for module, apis in SERVED.items():
            tables = ("\n".join(_table(jar, name, *span)) for name, span in apis.items())
            (TARGET / f"{module}.py").write_text(
                f'"""Wire formats of {path.stem}, generated by `make kafka-messages`."""\n\n'
                + "from __future__ import annotations\n\n"
                + 'TABLE = """\\\n{}\n"""\n'.format("\n\n".join(tables))
            )


if __name__ == "__main__":
    main()
