"""The soak's identity provider, and logins with its tokens."""

from logd_client import Acl

from tests.support.issuer import Issuer

SECRET = "secret of a team"
TEAMS = ("web", "ads")
#: No rule names the user of a token, so every right comes from a group.
STAFF_RULE = Acl("Group:staff", "ALL", "TOPIC", "*")


class SoakIssuer(Issuer):
    """An issuer with a client for each team, whose users are all in the group `staff`."""

    def __init__(self, lifetime_s):
        super().__init__(lifetime_s=lifetime_s)
        for team in TEAMS:
            self.add_client(team, SECRET, groups=["staff"])

    def replace_key(self):
        """The previous key stays, for the tokens that are in use."""
        self.rotate()
        self.keys = self.keys[-2:]

    def login(self, cluster, team):
        return {
            "bootstrap_servers": cluster.bootstrap,
            "ssl_cafile": cluster.authority.ca,
            "oauth_token_url": self.token_url,
            "oauth_client_id": team,
            "oauth_client_secret": SECRET,
        }

    def kafka_login(self, cluster, team):
        usual = cluster.kafka_login().items()
        return {name: value for name, value in usual if not name.startswith("sasl.")} | {
            "sasl.mechanism": "OAUTHBEARER",
            "sasl.oauthbearer.method": "oidc",
            "sasl.oauthbearer.token.endpoint.url": self.token_url,
            "sasl.oauthbearer.client.id": team,
            "sasl.oauthbearer.client.secret": SECRET,
        }
