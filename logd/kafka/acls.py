"""DescribeAcls, answered as by a Kafka without an authorizer. AKHQ expects that answer."""

from __future__ import annotations

from typing import Final

from logd.kafka.codec import Fields
from logd.kafka.commands import refusal
from logd.kafka.edge import Api, Call
from logd.kafka.errors import Code


async def describe_acls(_call: Call, _request: Fields) -> Fields:
    return refusal(Code.SECURITY_DISABLED, "logd has no ACLs: every client may do everything")


APIS: Final = {"DescribeAcls": Api(describe_acls)}
