"""A real node that enforces logins and trusts a small issuer."""

import itertools
import threading
from contextlib import contextmanager

from logd_client import Acl, Admin, AuthenticationError

from logd.testing import serve
from tests.support.issuer import Issuer
from tests.support.quorum import wait_for

SECRET = "s3cret +:%ä"
ADMIN = {"sasl_plain_username": "admin", "sasl_plain_password": "the administrator's"}


class TokenNode:
    """`Group:shop` may do anything with topics and groups whose names begin with `shop`."""

    def __init__(self, node, issuer, admin):
        self.address, self.kafka, self.issuer, self.admin = node.grpc, node.kafka, issuer, admin
        self._numbers = itertools.count()
        kinds = ("TOPIC", "GROUP")
        admin.create_acls(Acl("Group:shop", "ALL", each, "shop", "PREFIXED") for each in kinds)
        self.login = {
            "oauth_token_url": issuer.token_url,
            "oauth_client_id": "shop",
            "oauth_client_secret": SECRET,
        }

    def reset(self):
        issuer = self.issuer
        issuer.add_client("shop", SECRET, groups=["shop"])
        issuer.is_down, issuer.lifetime_s, issuer.answers, issuer.id_claims = False, 300, {}, {}
        issuer.visitor = {"sub": "ann", "groups": ["shop"]}
        issuer.answering.set()
        issuer.requests.clear()
        return self

    def topic(self, **config):
        self.admin.create_topic(name := f"shop{next(self._numbers)}", partitions=1, config=config)
        return name

    def who(self, **login):
        with Admin(self.address, **login) as admin:
            return admin.whoami().principal

    @contextmanager
    def token_file(self, path, user, **claims):
        """Like a kubelet, keep replacing the file. Yields its variable, and a pause for that."""
        pause, ended = threading.Lock(), threading.Event()

        def replace():
            with pause:
                path.with_suffix(".new").write_text(self.issuer.token(user, **claims))
                path.with_suffix(".new").replace(path)

        def keep():
            while not ended.wait(0.2):
                replace()

        replace()
        (thread := threading.Thread(target=keep)).start()
        try:
            yield {"LOGD_BOOTSTRAP": self.address, "LOGD_OAUTH_TOKEN_FILE": str(path)}, pause
        finally:
            ended.set()
            thread.join()

    def outlast_tokens(self, token=None):
        """Wait until the node refuses this token, or the latest one, for its age."""
        with Admin(self.address, oauth_token=token or self.issuer.issued[-1]) as admin:

            def is_refused():
                try:
                    return not admin.whoami()
                except AuthenticationError as error:
                    return "expired" in error.message

            wait_for("the token has expired", is_refused)


@contextmanager
def token_node(folder):
    (password := folder / "password").write_text(ADMIN["sasl_plain_password"])
    settings = {"security.admin_password_file": password, "oidc.clock_skew_ms": 0}
    settings |= {"oidc.super_users": "operator", "oidc.id_token_audience": "trusted-console"}
    with (
        Issuer() as issuer,
        serve({**settings, **issuer.settings(), "node.session_ms": "15s"}) as node,
        Admin(node.grpc, **ADMIN) as admin,
    ):
        yield TokenNode(node, issuer, admin).reset()
