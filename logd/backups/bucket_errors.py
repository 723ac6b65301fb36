"""Turns the text of obstore's errors into errors that say what to do, and contain no secret."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from logd_wire.errors import AuthError, LogdError

_SECRET_NAME: Final = re.compile(r"AWS_\w*(KEY|TOKEN)")
_KEY_CODES: Final = ("InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "ExpiredToken")
_REGION_CODES: Final = ("AuthorizationHeaderMalformed", "PermanentRedirect", "InvalidRegion")


def error_code(text: str) -> str:
    """S3's name of the error. The rest of an answer is never shown: it may quote the request."""
    found = re.search(r"<Code>([A-Za-z.]{1,60})</Code>", text)
    return found[1] if found else ""


def explain(text: str, where: str, environ: Mapping[str, str]) -> LogdError:
    """The error is retriable if it is an outage."""
    code = error_code(text)
    found = re.search(r"status(?: code)?: (\d{3})", text)
    status = int(found[1]) if found else 0
    answer = _without_secrets(f"{status or ''} {code}".strip(), environ)
    if code == "NoSuchBucket":
        return LogdError(
            f"the bucket of {where} does not exist",
            hint="create it, or check its name and AWS_ENDPOINT_URL",
        )
    if code.startswith(_KEY_CODES) or status == 401:
        return AuthError(
            f"the server of {where} refuses the keys: {answer}",
            hint="check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN",
        )
    if code in _REGION_CODES or "incorrectly configured region" in text:
        return LogdError(f"{where} is in another region", hint="set AWS_REGION to the bucket's")
    if code == "RequestTimeTooSkewed":
        return LogdError(f"the server of {where} has another time", hint="set this machine's clock")
    if status == 403:
        return AuthError(
            f"access to {where} is denied: {answer}",
            hint="allow s3:ListBucket and s3:GetObject, and for `create` also s3:PutObject and "
            "s3:DeleteObject",
        )
    if answer:
        may_pass = status in (0, 408, 409, 429) or status >= 500 or code == "RequestTimeout"
        return LogdError(
            f"the server of {where} answers {answer}",
            hint="check AWS_ENDPOINT_URL and the server's log",
            retriable=may_pass and status != 501,
        )
    return _unanswered(text, where, environ)


def _unanswered(text: str, where: str, environ: Mapping[str, str]) -> LogdError:
    if "InvalidCertificate" in text:
        return LogdError(
            f"the certificate of the server of {where} is not trusted",
            hint="check the name in AWS_ENDPOINT_URL, or name its authority in AWS_CA_BUNDLE",
        )
    if re.search("TimedOut|timed out", text):
        return LogdError(
            f"the server of {where} does not answer in time",
            hint="on a slow link, raise AWS_TIMEOUT; a retry continues where this run stopped",
            retriable=True,
        )
    if re.search("Header missing|invalid list response", text):
        return LogdError(f"what answers for {where} is no S3 server", hint="check AWS_ENDPOINT_URL")
    cause = re.search(r'(?:message|error): "(.*)"', text)
    return LogdError(
        f"{where} cannot be reached: {summary(cause[1] if cause else text, environ)}",
        hint="check AWS_ENDPOINT_URL and the network"
        + ("" if "AWS_ACCESS_KEY_ID" in environ else ", and that this machine has a role"),
        retriable=True,
    )


def summary(text: str, environ: Mapping[str, str]) -> str:
    """The first line, without secrets."""
    return _without_secrets(text, environ).partition("\n")[0][:300]


def _without_secrets(text: str, environ: Mapping[str, str]) -> str:
    secrets = (value for name, value in environ.items() if value and _SECRET_NAME.match(name))
    for secret in sorted(secrets, key=len, reverse=True):
        text = text.replace(secret, "***")
    # A URL may have a proxy's password, or a role's token in its query.
    return re.sub(r"(?<=://)\S*(?=@)|(?<=\?)\S+", "***", text)
