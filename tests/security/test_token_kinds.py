"""Which kinds of JWTs log in, and which of an issuer's keys verify them."""

import json

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ed448, ed25519, rsa
from jwt.utils import base64url_encode
from logd_wire.errors import InvalidConfigError

from logd.model.jwts import parse_jwt, signer_of, signing_keys
from logd.node.logins.claims import BadTokenError, read_claims
from logd.node.logins.kinds import check_kind
from tests.security.test_token_keys import USUAL, claims_of, further, section
from tests.support.issuer import Key

EVENT = {"events": {"http://schemas.openid.net/event/backchannel-logout": {}}}
OF_CONSOLE = {"aud": "console", "nonce": "n", "at_hash": "h"}


def refusal(media_type, claims, **settings):
    given = section(USUAL | {f"oidc.{name}": value for name, value in settings.items()})
    claims = {"aud": "logd", "sub": "ann", "exp": 1} | claims
    try:
        check_kind({"typ": media_type} if media_type else {}, claims, given)
        read_claims(claims, given, 0)
    except BadTokenError as error:
        return f"{error.reason}: {error.hint}"
    return ""


ACCESS_TOKENS = {
    "RFC 9068": ("application/at+JWT", {"client_id": "shop"}),
    "Keycloak": ("JWT", {"typ": "Bearer", "azp": "shop"}),
    "Keycloak before 25": ("JWT", {"typ": "Bearer", "nonce": "n"}),
    "Kubernetes": (None, {"aud": ["logd"], "kubernetes.io": {"namespace": "shop"}}),
    "Cognito": (None, {"token_use": "access", "client_id": "shop"}),
    "Auth0": ("JWT", {"azp": "shop", "gty": "client-credentials"}),
    "AD FS": ("JWT", {"appid": "shop", "apptype": "Confidential"}),
    "Entra ID": ("JWT", {"azp": "shop", "azpacr": "1", "roles": ["shop"]}),
    "a nonce beside a scope": ("JWT", {"nonce": "n", "scp": "read"}),
    "claims of the issuer's own": ("JWT", {"typ": ["x"], "events": ["concerts"]}),
}


@pytest.mark.parametrize("shape", ACCESS_TOKENS)
def test_access_tokens_need_no_setting(shape):
    assert refusal(*ACCESS_TOKENS[shape]) == ""


@pytest.mark.parametrize(
    ("media_type", "claims", "cause"),
    [
        *((each, {}, "oidc.token_types") for each in ("logout+jwt", "secevent+jwt", ["JWT"], 7)),
        ("JWT", EVENT, "no access token"),
        *(("JWT", {"typ": each}, "no access token") for each in ("Refresh", "Offline", "Logout")),
        ("JWT", {"typ": "ID"}, "is an ID token"),
        (None, {"token_use": "id"}, "is an ID token"),
        *(("JWT", {each: "x"}, "is an ID token") for each in ("nonce", "at_hash", "c_hash")),
        ("JWT", {"at_hash": "h", "scope": "openid"}, "is an ID token"),
        ("at+jwt", {"cnf": {"jkt": "thumbprint"}}, "bound to a key"),
    ],
)
def test_other_kinds_are_refused_by_default(media_type, claims, cause):
    assert cause in refusal(media_type, claims)


def test_id_tokens_log_in_only_for_the_listed_clients():
    both = '["logd", "console"]'
    assert "oidc.id_token_audience" in refusal("JWT", OF_CONSOLE, audience=both)
    assert not refusal("JWT", {"aud": "console", "nonce": "n"}, audience=both)
    assert "ID token" in refusal("JWT", {"nonce": "n"}, audience=both)
    listed = {"id_token_audience": "console"}
    assert not refusal("JWT", OF_CONSOLE, **listed)
    assert not refusal("JWT", OF_CONSOLE, **listed, audience_claim="client_id")
    assert not refusal("JWT", {"aud": "console"}, **listed)
    assert "ID token" in refusal("JWT", OF_CONSOLE | {"aud": "logd"}, **listed)
    assert "no access token" in refusal("JWT", {"aud": "console", **EVENT}, **listed)


def test_settings_require_a_type_or_claims():
    assert not refusal("at+jwt", {}, token_types="application/at+jwt")
    assert "has to be at+jwt" in refusal(None, {}, token_types="at+jwt")
    assert not refusal("JOSE", {}, token_types='["JWT", "JOSE"]')
    required = {"required_claims": '["azp", "scope=logd", "user.verified=true"]'}
    good = {"azp": "shop", "scope": "openid logd", "user": {"verified": True}}
    assert not refusal("JWT", good, **required)
    for name, value in {"azp": None, "scope": "logd2", "user": {"verified": False}}.items():
        assert f"required_claims has {name}" in refusal("JWT", good | {name: value}, **required)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        *(("required_claims", each) for each in ("=x", "typ=", "typ = Bearer", "a,b", "a==b")),
        *(("token_types", each) for each in ("", "JWT,at+jwt")),
    ],
)
def test_a_mistake_in_these_settings_ends_the_start(name, value):
    with pytest.raises(InvalidConfigError, match=f"oidc.issuers.k8s.{name}"):
        section(further(**{name: value}))


def test_each_scope_is_a_group_and_other_names_keep_their_spaces():
    for name in ("scope", "scp"):
        assert claims_of(name, **{name: "openid  read-only"}).groups == {"openid", "read-only"}
    assert claims_of("scp", scp=["a", "b"]).groups == {"a", "b"}
    assert claims_of(groups="Domain Users").groups == {"Domain Users"}


def test_a_name_may_be_as_long_as_any_subject():
    assert not refusal("JWT", {"sub": "x" * 255})
    assert "may have 255 characters" in refusal("JWT", {"sub": "x" * 256})


def signed(private, algorithm):
    """A token without `kid`, also with a key or a name that PyJWT would not take."""
    parts = b".".join(base64url_encode(json.dumps(it).encode()) for it in ({"alg": algorithm}, {}))
    signature = jwt.get_algorithm_by_name(_family(algorithm)).sign(parts, private)
    return parse_jwt(parts + b"." + base64url_encode(signature))


def published(private, algorithm):
    return jwt.get_algorithm_by_name(_family(algorithm)).to_jwk(private.public_key(), as_dict=True)


def _family(algorithm):
    return "EdDSA" if algorithm.startswith("Ed") else algorithm


@pytest.mark.parametrize(
    ("described", "verifies"),
    [
        ({"key_ops": ["verify"]}, True),
        *(({"key_ops": each}, False) for each in (["wrapKey"], [], "verify")),
        ({"use": "enc"}, False),
        *(({"alg": each}, False) for each in ("ECDH-ES", "ES384", ["ES256"])),
        *(({"crv": each}, False) for each in ("P-999", ["P-256"])),
    ],
)
def test_a_key_verifies_only_as_it_is_described(described, verifies):
    key = Key()
    keys = signing_keys([key.jwk() | described])
    assert bool(signer_of(signed(key.private, "ES256"), keys)) == verifies


@pytest.mark.parametrize(
    ("kind", "own", "other"),
    [(ed25519.Ed25519PrivateKey, "Ed25519", "Ed448"), (ed448.Ed448PrivateKey, "Ed448", "Ed25519")],
)
def test_eddsa_has_two_names_for_each_curve(kind, own, other):
    private = kind.generate()
    for described in ({}, {"alg": "EdDSA"}, {"alg": own}):
        keys = signing_keys([published(private, own) | described])
        assert signer_of(signed(private, own), keys) and signer_of(signed(private, "EdDSA"), keys)
        assert not signer_of(signed(private, other), keys)
        assert not signer_of(signed(kind.generate(), own), keys)
    assert not signing_keys([published(private, own) | {"alg": other}])


def test_a_weak_key_hides_no_other():
    weak, strong = (rsa.generate_private_key(65537, bits) for bits in (1024, 2048))
    keys = signing_keys([published(each, "RS256") for each in (weak, strong)])
    assert not signer_of(signed(strong, "PS256"), keys).is_weak
    assert signer_of(signed(weak, "RS256"), keys).is_weak
    only_pss = signing_keys([published(strong, "RS256") | {"alg": "PS256"}])
    assert not signer_of(signed(strong, "RS256"), only_pss)
