"""Logs in to the MongoDB server that the options name."""

from __future__ import annotations

from dataclasses import replace

from hasteward import ClusterRef, EngineContext, InvalidInput, Place
from hasteward_sql import Tls, login_hint
from hasteward_standalone.collect.connection.credentials import read_credentials
from hasteward_standalone.facts.settings import StandaloneSettings
from hasteward_standalone.mongo.collect.client import EXTERNAL, Client, find_tools


def mongo_client(
    context: EngineContext, cluster: ClusterRef, wanted: StandaloneSettings, where: Place
) -> Client:
    """Return MongoDB's tools with their login. To another machine, they use TLS if it is offered."""
    wanted, secret = read_credentials(context, cluster, wanted, where)
    by_certificate = wanted.db_cert and wanted.auth_database == EXTERNAL
    if not (secret or by_certificate) and (wanted.db_user or wanted.auth_database):
        raise InvalidInput(
            "a user of MongoDB needs a password", hint=login_hint(where, given=False), code="option.invalid"
        )
    # The default user applies only to a login with a password.
    user = wanted.user if secret else wanted.db_user
    address = wanted.address
    client = Client(where, find_tools(context, where), address, user, secret, wanted.auth_database)
    if address.remote and address.tls is None and not address.cert and client.offers_tls(context):
        return replace(client, address=replace(address, tls=Tls.REQUIRE))
    return client
