"""Turns the text of obstore's errors into errors that say what to do, and contain no secret."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from logd_wire.errors import AuthError, LogdError

CONDITIONS_HINT: Final = "use a server that obeys If-None-Match and If-Match, or a directory"
_SECRET_NAME: Final = re.compile(r"AWS_\w*(KEY|TOKEN)")
_KEY_CODES: Final = ("InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "ExpiredToken")
_REGION_CODES: Final = ("AuthorizationHeaderMalformed", "PermanentRedirect", "InvalidRegion")
#: The message and the hint for each code that has one cause.
_CAUSES: Final = {
    "NoSuchBucket": (
        "the bucket of {} does not exist",
        "create it, or check its name and AWS_ENDPOINT_URL",
    ),
    "RequestTimeTooSkewed": ("the server of {} has another time", "set this machine's clock"),
    "InvalidObjectState": (
        "{} has archived objects, which cannot be read",
        "remove the bucket's rule that archives them; then bring them back to a storage class "
        "that can be read at once, or back up to a new prefix",
    ),
    "MaxVersionsExceeded": (
        "an object of {} has as many versions as the server allows",
        "delete the old versions, above all of lease/writer.json; then suspend versioning, or "
        "raise the server's limit",
    ),
    "QuotaExceeded": ("the quota of {} is used up", "raise the quota, or free some space"),
}
#: obstore hides the URL of a request to STS. The other is the metadata address.
_ROLE_REQUEST: Final = re.compile(r"POST REDACTED|\w+ \w+://[^/]+/latest/(api/token|meta-data/)")
_ROLE_URIS: Final = ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")


def error_code(text: str) -> str:
    """S3's name of the error. The rest of an answer is never shown: it may quote the request."""
    # The second form is one key's error inside a successful answer to DeleteObjects.
    found = re.search(r"(?:<Code>|\(code: )([A-Za-z][A-Za-z0-9.]{0,59})(?:</Code>|\))", text)
    return found[1] if found else ""


def error_status(text: str) -> int:
    """The HTTP status, or 0."""
    found = re.search(r"status(?: code)?: (\d{3})", text)
    return int(found[1]) if found else 0


def explain(text: str, where: str, environ: Mapping[str, str], *, has_worked: bool) -> LogdError:
    """The error is retriable if it is an outage.

    Once a request `has_worked`, the endpoint and the role are right. An answer that is not S3's
    then comes from a proxy or a token service in trouble.
    """
    code, status = error_code(text), error_status(text)
    answer = _without_secrets(f"{status or ''} {code}".strip(), environ)
    if _is_about_role(text, environ):
        may_pass = has_worked or status not in (401, 403, 404)
        return (LogdError if may_pass else AuthError)(
            f"the token service gives no keys for --machine-role: {answer or 'no answer'}",
            hint="check that this machine or pod has a role, and may assume it",
            retriable=may_pass,
        )
    if code in _CAUSES:
        message, hint = _CAUSES[code]
        return LogdError(message.format(where), hint=hint)
    if code.startswith(_KEY_CODES) or status == 401:
        return AuthError(
            f"the server of {where} refuses the keys: {answer}",
            hint="check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN",
        )
    if code.startswith(_REGION_CODES) or "incorrectly configured region" in text:
        return LogdError(f"{where} is in another region", hint="set AWS_REGION to the bucket's")
    if status == 403 or code == "AccessDenied":
        return AuthError(f"access to {where} is denied: {answer}", hint=f"allow {_rights(text)}")
    # A writer's first put is a conditional one.
    if (status == 501 or code == "NotImplemented") and _request(text).startswith("PUT"):
        return LogdError(
            f"the server of {where} does not support conditional puts: {answer}",
            hint=CONDITIONS_HINT,
        )
    if answer:
        may_pass = status in (0, 408, 409, 429) or status >= 500 or code == "RequestTimeout"
        is_unrouted = has_worked and status == 404 and not code
        return LogdError(
            f"the server of {where} answers {answer}",
            hint="check the logs of the server and of any proxy before it"
            if has_worked
            else "check AWS_ENDPOINT_URL and the server's log",
            retriable=(may_pass and status != 501) or is_unrouted,
        )
    if re.search("Header missing|invalid list response", text):
        return LogdError(
            f"what answers for {where} is no S3 server",
            hint="check AWS_ENDPOINT_URL",
            retriable=has_worked,
        )
    return _unanswered(text, where, environ)


def _request(text: str) -> str:
    """The method and the URL of the request that failed."""
    found = re.search(r"Error performing ([A-Z]+ \S+)", text)
    return found[1] if found else ""


def _is_about_role(text: str, environ: Mapping[str, str]) -> bool:
    request = _request(text).rstrip("/")
    uris = tuple(environ[name].rstrip("/") for name in _ROLE_URIS if environ.get(name))
    is_for_keys = bool(_ROLE_REQUEST.match(request)) or request.endswith(uris)
    return is_for_keys and "AWS_ACCESS_KEY_ID" not in environ


def _rights(text: str) -> str:
    """The permissions that a denied request may lack."""
    if re.search("kms:(GenerateDataKey|Decrypt)", text):
        return "kms:GenerateDataKey and kms:Decrypt on the bucket's key"
    if "DeleteObjects request" in text or _request(text).endswith("?delete"):
        return "s3:DeleteObject, which `create` needs even if it keeps every backup"
    return "s3:ListBucket and s3:GetObject, and for `create` also s3:PutObject and s3:DeleteObject"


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
    cause = re.search(r'(?:message|error): "(.*)"', text)
    return LogdError(
        f"{where} cannot be reached: {summary(cause[1] if cause else text, environ)}",
        hint="check AWS_ENDPOINT_URL and the network"
        + ("" if "AWS_ACCESS_KEY_ID" in environ else ", and that this machine has a role"),
        retriable=True,
    )


def without_flags(text: str) -> str:
    """A message for a node, which has a setting where the commands have a flag."""
    text = text.replace("pass --machine-role", "set --machine-role")
    return text.replace("--machine-role", "tier.machine_role")


def summary(text: str, environ: Mapping[str, str]) -> str:
    """The first line, without secrets."""
    return _without_secrets(text, environ).partition("\n")[0][:300]


def _without_secrets(text: str, environ: Mapping[str, str]) -> str:
    secrets = (value for name, value in environ.items() if value and _SECRET_NAME.match(name))
    for secret in sorted(secrets, key=len, reverse=True):
        text = text.replace(secret, "***")
    # A URL may have a proxy's password, or a role's token in its query.
    return re.sub(r"(?<=://)\S*(?=@)|(?<=\?)\S+", "***", text)
