"""An issuer's keys on disk and in a file, on a virtual clock."""

import asyncio
import errno
import json
from contextlib import asynccontextmanager

import pytest
from logd_wire.errors import NetworkError, OverloadedError

from logd.model.node_config import load_node_config
from logd.node.logins.claims import BadTokenError
from logd.node.logins.issuer_keys import FETCH_INTERVAL_MS, IssuerKeys
from logd.node.logins.stored_keys import StoredKeys
from logd.node.logins.tokens import Tokens
from logd.storage.files import read_all, write_plain
from logd.testing import run
from tests.support.issuer import Issuer, Key

MINUTE_MS = 60_000
FILE = "issuer-keys.json"


class Runs:
    """Runs of a node's verifier, one after the other, over the same data directory."""

    def __init__(self, cluster, issuer):
        self.clock, self.issuer, self.ports = cluster.clock, issuer, cluster.process.node.ports

    async def _fetch(self):
        await self.clock.sleep_ms(10)
        status, document = self.issuer.answer("/keys", {}, "")
        if status != 200:
            raise NetworkError("it is away")
        return document["keys"]

    @asynccontextmanager
    async def running(self, **given):
        given = given or {"stored_keys_age_ms_max": "2m"}
        settings = load_node_config(flags=self.issuer.settings(**given))[0].oidc
        stored = StoredKeys(settings, self.ports.files, self.ports.disk)
        keys = IssuerKeys(settings, self._fetch, self.clock, stored)
        self.tokens = Tokens([keys], self.clock)
        await keys.restore()
        following = asyncio.create_task(keys.run())
        try:
            yield keys
        finally:
            following.cancel()

    def token(self, **claims):
        return self.issuer.token(exp=self.clock.wall_ms() / 1000 + 3600, **claims).encode()

    async def answer(self, token):
        try:
            return (await self.tokens.verify(token)).claims.user
        except BadTokenError as error:
            return error.reason
        except OverloadedError:
            return "later"

    async def after_restart(self, token, **given):
        async with self.running(**given):
            return await self.answer(token)


def with_runs(scenario):
    def test():
        with Issuer() as issuer:
            run(lambda cluster: scenario(Runs(cluster, issuer), issuer))

    return test


@with_runs
async def test_stored_keys_count_until_their_greatest_age(runs, issuer):
    assert await runs.after_restart(token := runs.token()) == "ann"
    issuer.is_down = True
    await runs.clock.sleep_ms(MINUTE_MS)
    async with runs.running():
        assert await runs.answer(token) == "ann"
        await runs.clock.sleep_ms(MINUTE_MS)
        assert await runs.answer(token) == "later"
    assert await runs.after_restart(token) == "later"
    async with runs.running():
        issuer.is_down = False
        assert await runs.answer(token) == "ann"
        issuer.is_down = True
        await runs.clock.sleep_ms(3 * MINUTE_MS)
        assert await runs.answer(token) == "ann"


@with_runs
async def test_a_withdrawn_key_stays_withdrawn(runs, issuer):
    assert await runs.after_restart(first := runs.token()) == "ann"
    issuer.rotate(keep_old=False)
    assert "unknown key" in await runs.after_restart(first)
    issuer.is_down = True
    assert await runs.after_restart(first) == "later"
    assert await runs.after_restart(second := runs.token()) == "ann"
    issuer.keys, issuer.is_down = [], False
    assert await runs.after_restart(second) == "later"
    issuer.is_down = True
    assert await runs.after_restart(second) == "later"


@with_runs
async def test_a_full_disk_keeps_no_withdrawn_key(runs, issuer):
    def refuse(*_):
        raise OSError(errno.ENOSPC, "full")

    assert await runs.after_restart(first := runs.token()) == "ann"
    issuer.rotate(keep_old=False)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("logd.node.logins.stored_keys.write_atomic", refuse)
        assert await runs.after_restart(runs.token()) == "ann"
    issuer.is_down = True
    assert await runs.after_restart(first) == "later"


@with_runs
async def test_a_damaged_or_foreign_file_is_ignored(runs, issuer):
    assert await runs.after_restart(token := runs.token()) == "ann"
    issuer.is_down, files = True, runs.ports.files
    good = json.loads(read_all(files, FILE))
    assert await runs.after_restart(token, jwks_uri="https://example.com/keys") == "later"
    for changed in ({"fetched_ms": good["fetched_ms"] + 9 * MINUTE_MS}, {"keys": 7}, {"keys": [7]}):
        write_plain(files, FILE, json.dumps(good | changed).encode())
        assert await runs.after_restart(token) == "later"
    for data in (b"", b"\xff", b"[]", b"{}"):
        write_plain(files, FILE, data)
        assert await runs.after_restart(token) == "later"
    issuer.is_down = False
    assert await runs.after_restart(token, stored_keys_age_ms_max=0) == "ann"
    assert not files.exists(FILE)


@with_runs
async def test_a_key_that_is_replaced_under_its_id_causes_one_fetch(runs, issuer):
    async with runs.running():
        first, key_id = runs.token(), issuer.keys[0].id
        assert await runs.answer(first) == "ann"
        issuer.rotate(keep_old=False)
        issuer.keys[0].id = key_id
        assert await runs.answer(runs.token()) == "ann"
        forged = runs.token(key=Key(), headers={"kid": issuer.keys[0].id})
        for each in [first, forged] * 10:
            assert "signature is wrong" in await runs.answer(each)
        assert issuer.requests["/keys"] == 2


@with_runs
async def test_a_file_of_keys_is_followed_without_a_login(runs, issuer):
    async with runs.running(jwks_file="keys.json"):
        assert await runs.answer(first := runs.token()) == "ann"
        issuer.rotate(keep_old=False)
        await runs.clock.sleep_ms(FETCH_INTERVAL_MS + 100)
        assert "unknown key" in await runs.answer(first)


@with_runs
async def test_a_key_without_an_id_verifies_a_token_with_one(runs, issuer):
    def without_id(key):
        return {name: value for name, value in key.jwk().items() if name != "kid"}

    issuer.answers["/keys"] = 200, {"keys": [without_id(Key()), without_id(issuer.keys[0])]}
    async with runs.running():
        assert await runs.answer(runs.token()) == "ann"
        assert "unknown key" in await runs.answer(runs.token(key=Key()))


@with_runs
async def test_a_refusal_says_what_to_correct(runs, issuer):
    async with runs.running(jwks_file="keys.json"):
        for hint, token in {
            "oidc.jwks_file has the issuer's current keys": runs.token(key=Key()),
            "oidc.issuer, also in the last slash": runs.token(iss=issuer.url + "/"),
            "or set oidc.audience_claim": runs.token(aud=None),
            "no text in that claim": runs.token(sub=7),
            "some issuers need an audience": b"opaque",
        }.items():
            with pytest.raises(BadTokenError) as refused:
                await runs.tokens.verify(token)
            assert hint in refused.value.hint
