"""The names of a client's security options, which the command line reads without the client."""

from __future__ import annotations

from typing import Final

#: aiokafka's keyword -> confluent-kafka's dotted name.
DOTTED: Final = {
    "security_protocol": "security.protocol",
    "ssl_cafile": "ssl.ca.location",
    "ssl_certfile": "ssl.certificate.location",
    "ssl_keyfile": "ssl.key.location",
    "sasl_mechanism": "sasl.mechanism",
    "sasl_plain_username": "sasl.username",
    "sasl_plain_password": "sasl.password",
}
#: Every spelling, with underscores -> the keyword. Where two are given, the later one here wins.
KEYWORDS: Final = {
    "sasl_mechanisms": "sasl_mechanism",
    **{dotted.replace(".", "_"): keyword for keyword, dotted in DOTTED.items()},
    **{keyword: keyword for keyword in DOTTED},
}
#: Environment variable -> the keyword.
VARIABLES: Final = {f"LOGD_{name.upper()}": keyword for name, keyword in KEYWORDS.items()}
FILES: Final = ("ssl_cafile", "ssl_certfile", "ssl_keyfile")
