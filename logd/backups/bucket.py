"""A store in an S3 bucket. Only this module needs the extra `s3`."""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent import futures
from datetime import timedelta
from functools import partial
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, Final, TypeVar

from logd_wire.errors import LogdError
from obstore.exceptions import AlreadyExistsError, BaseError, PreconditionError
from obstore.store import S3Store

from logd.backups.bucket_errors import error_code, error_status, explain, summary
from logd.backups.lease import LEASE_FOLDER, LEASE_S, Lease, Version
from logd.backups.store import Entry, first_archived
from logd.backups.threads import on_thread
from logd.platform.system_files import is_system_file
from logd.reports.errors import UsageProblem

if TYPE_CHECKING:
    from obstore import PutMode
    from obstore.store import ClientConfig

T = TypeVar("T")

#: For one request with its body, unless AWS_TIMEOUT is set.
_TIMEOUT: Final = "30s"
#: A failed request is repeated only this soon after its first try.
_RETRY_TIME: Final = timedelta(seconds=5)
_PAUSE_S: Final = 0.1
#: The most keys that S3 lists or deletes in one request.
_PAGE: Final = 1_000


class BucketStore:
    """A `Store` below a prefix. Get it from `targets.open_store`, which checks the variables."""

    def __init__(
        self, bucket: str, prefix: str, *, allow_http: bool, lease_s: float = LEASE_S
    ) -> None:
        self.where = f"s3://{bucket}/{prefix}".rstrip("/")
        self._lease_s = lease_s
        #: Stays after `writing` has ended, and then stops the calls that were left behind.
        self._lease: Lease | None = None
        self._has_worked = False
        options: ClientConfig = {
            "timeout": os.environ.get("AWS_TIMEOUT", _TIMEOUT),
            "allow_http": allow_http,
        }
        if authorities := os.environ.get("AWS_CA_BUNDLE"):
            options["root_certificate"] = Path(authorities).read_bytes()
        self._new_client = partial(
            S3Store,
            bucket,
            prefix=prefix or None,
            client_options=options,
            retry_config={"retry_timeout": _RETRY_TIME},
        )
        try:
            self._client = self._new_client()
        except (BaseError, ValueError) as error:
            if "No CA certificates" in str(error):
                raise UsageProblem(
                    "this machine trusts no authority: install ca-certificates or set AWS_CA_BUNDLE"
                ) from None
            cause = summary(str(error), os.environ)
            raise UsageProblem(f"one of the AWS_* variables is wrong: {cause}") from None

    @contextlib.contextmanager
    def writing(self) -> Iterator[None]:
        lease = Lease(self, self._lease_s)
        with lease.held():
            self._lease = lease
            # Without the right to delete, each run would fail only after adding its manifest.
            self._call(lambda: self._delete((f"{LEASE_FOLDER}/absent",)))
            yield

    def reading(self) -> contextlib.AbstractContextManager[None]:
        return contextlib.nullcontext()

    def has_readers(self) -> None:
        """Unknown, because a reader's keys may not allow it to write."""

    def put(self, key: str, data: bytes) -> None:
        if self._lease:
            self._lease.check()
        self._call(lambda: self._put(key, data, "overwrite"))

    def _put(self, key: str, data: bytes, mode: PutMode) -> str | None:
        def request() -> str | None:
            # A killed upload in parts would leave them behind, unlisted and billed.
            return self._client.put(key, data, mode=mode, use_multipart=False)["e_tag"]

        try:
            return request()
        except BaseError as error:
            if error_status(str(error)) != 400 or "x-amz-checksum-" not in str(error):
                raise
        # Amazon's Object Lock demands this header, which not every other server supports.
        self._client = self._new_client(checksum_algorithm="SHA256")
        return request()

    def put_if_absent(self, key: str, data: bytes) -> bool:
        if self._lease:
            self._lease.confirm()
        # A put whose answer is lost is repeated, and then conflicts with itself.
        return self.swap(key, data, None) is not None or self.get(key) == data

    def swap(self, key: str, data: bytes, tag: str | None) -> str | None:
        def request() -> str | None:
            try:
                return self._put(key, data, "create" if tag is None else {"e_tag": tag})
            except (AlreadyExistsError, PreconditionError) as error:
                # obstore also takes a passing conflict and a proxy's 404 for a false condition.
                if error_status(str(error)) in (404, 409):
                    found = self._read(key)
                    if _unquoted(found.tag if found else None) == _unquoted(tag):
                        raise
                return None

        # obstore does not repeat a conditional put whose connection broke, and MinIO closes the
        # connection after each one that it refuses.
        deadline_s = time.monotonic() + _RETRY_TIME.total_seconds()
        while True:
            try:
                return self._call(request)
            except LogdError as error:
                if not error.retriable or time.monotonic() >= deadline_s:
                    raise
            time.sleep(_PAUSE_S)

    def get(self, key: str) -> bytes | None:
        return found.data if (found := self.read(key)) else None

    def read(self, key: str) -> Version | None:
        return self._call(lambda: self._read(key))

    def _read(self, key: str) -> Version | None:
        try:
            answer = self._client.get(key)
        except FileNotFoundError as error:
            if error_code(str(error)) != "NoSuchKey":
                raise
            return None
        tag, modified = answer.meta["e_tag"], answer.meta["last_modified"]
        return Version(bytes(answer.bytes()), tag or "", modified.timestamp())

    def refuse_archived(self, entries: Iterable[Entry]) -> None:
        """obstore lists no storage class, so only a read can tell."""
        for entry in first_archived(entries):
            self._call(partial(self._read_first_byte, entry.key))

    def _read_first_byte(self, key: str) -> None:
        try:
            self._client.get_range(key, start=0, length=1)
        except (BaseError, FileNotFoundError) as error:
            # No other trouble with one old object may keep new records from being saved.
            if error_code(str(error)) == "InvalidObjectState":
                raise

    def names(self) -> set[str]:
        found = self._call(self._client.list_with_delimiter)
        names = {*found["common_prefixes"], *(each["path"] for each in found["objects"])}
        # A console's "create folder" makes an object with the name of the prefix itself.
        return {name for name in names - {LEASE_FOLDER, ""} if not is_system_file(name)}

    def list(self, prefix: str = "") -> list[Entry]:
        return self._call(
            lambda: [
                Entry(each["path"], each["size"], round(each["last_modified"].timestamp() * 1000))
                for page in self._client.list(prefix or None, chunk_size=_PAGE)
                for each in page
            ]
        )

    def delete(self, keys: Iterable[str]) -> None:
        waiting = iter(keys)
        while page := tuple(islice(waiting, _PAGE)):
            if self._lease:
                self._lease.confirm()
            self._call(lambda: self._delete(page))

    def _delete(self, keys: tuple[str, ...]) -> None:
        try:
            self._client.delete(keys)
        except (BaseError, FileNotFoundError) as error:
            # obstore reports only the first key that failed, which may hide others.
            if len(keys) > 1 or error_code(str(error)) != "NoSuchKey":
                raise

    def _call(self, request: Callable[[], T]) -> T:
        """Make the request on a thread of its own, because no signal interrupts obstore."""
        outcome = on_thread(request)
        # A signal that comes just before a wait, or to another thread, is handled only after it.
        while not outcome.done():
            futures.wait([outcome], _PAUSE_S)
        if error := outcome.exception():
            raise explain(str(error), self.where, os.environ, has_worked=self._has_worked)
        self._has_worked = True
        return outcome.result()


def _unquoted(tag: str | None) -> str | None:
    return tag and tag.strip('"')
