"""The server's side of SCRAM against the example of RFC 7677, and against clients' habits."""

from __future__ import annotations

import hashlib
import hmac
from base64 import b64decode, b64encode

import pytest
from logd_wire.scram import verifier

from logd.model.access import Credential
from logd.node.logins.scram import Scram

SALT = b"W22ZaJ0SNY7soEsUEjb6gQ=="
STORED = Credential.of(verifier("pencil", "SCRAM-SHA-256", b64decode(SALT), 4096))


def test_the_example_of_rfc_7677():
    ours, theirs = b"%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0", b"rOprNGfwEbeRWgbNEkqO"
    scram = Scram(b"n,,n=user,r=" + theirs)
    assert scram.challenge(STORED, ours) == b"r=%b,s=%b,i=4096" % (theirs + ours, SALT)
    final = b"c=biws,r=%b,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=" % (theirs + ours)
    assert scram.verify(final) == b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="
    assert scram.verify(final.replace(b"dHzb", b"dHzc")) is None


def exchange(first, final):
    """A client with the right password; the server's nonce is S."""
    scram = Scram(first)
    transcript = b",".join((first.split(b",", 2)[2], scram.challenge(STORED, b"S"), final))
    salted = hashlib.pbkdf2_hmac("sha256", b"pencil", STORED.salt, 4096)
    key = hmac.digest(salted, b"Client Key", "sha256")
    signature = hmac.digest(STORED.stored_key, transcript, "sha256")
    proof = bytes(a ^ b for a, b in zip(key, signature, strict=True))
    return scram.verify(final + b",p=" + b64encode(proof)) and scram.user


@pytest.mark.parametrize(
    ("first", "final", "user"),
    [
        (b"n,,n=u,r=C", b"c=biws,r=CCS", "u"),
        (b"n,,n=u,r=C,tokenauth=false", b"c=biws,r=CS,x=1", "u"),
        (b"n,a=u,n=u,r=C", b"c=bixhPXUs,r=CS", "u"),
        ("y,,n=é=2C=3D2C,r=C".encode(), b"c=eSws,r=CS", "é,=2C"),
    ],
)
def test_variants_that_clients_send_are_accepted(first, final, user):
    assert exchange(first, final) == user


@pytest.mark.parametrize(
    ("first", "final"),
    [
        (b"n,,n=u,r=C", b"c=biws,r=C"),
        (b"n,,n=u,r=C", b"c=biws,r=XCS"),
        (b"y,,n=u,r=C", b"c=biws,r=CS"),
        (b"n,a=v,n=u,r=C", b"c=bixhPXYs,r=CS"),
        (b"p=tls-unique,,n=u,r=C", b"c=biws,r=CS"),
        (b"n,,n=u,r=C,m=1", b"c=biws,r=CS"),
        (b"n,,n=u=,r=C", b"c=biws,r=CS"),
        (b"n,,n=u,r=", b"c=biws,r=S"),
    ],
)
def test_a_right_proof_does_not_excuse_a_wrong_message(first, final):
    with pytest.raises(ValueError, match="-message"):
        exchange(first, final)
