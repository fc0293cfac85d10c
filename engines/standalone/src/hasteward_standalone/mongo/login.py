"""Logs in to the MongoDB server that the options name."""

from __future__ import annotations

from hasteward import ClusterRef, EngineContext, InvalidInput, Place
from hasteward_sql import login_hint
from hasteward_standalone.collect.connection.credentials import read_credentials
from hasteward_standalone.facts import StandaloneSettings
from hasteward_standalone.mongo.collect.client import EXTERNAL, Client, find_tools


def mongo_client(
    context: EngineContext, cluster: ClusterRef, wanted: StandaloneSettings, where: Place
) -> Client:
    """Return MongoDB's tools with their login."""
    wanted, secret = read_credentials(context, cluster, wanted, where)
    by_certificate = wanted.db_cert and wanted.auth_database == EXTERNAL
    if not (secret or by_certificate) and (wanted.db_user or wanted.auth_database):
        raise InvalidInput(
            "a user of MongoDB needs a password", hint=login_hint(where, given=False), code="option.invalid"
        )
    # The default user applies only to a login with a password.
    user = wanted.user if secret else wanted.db_user
    return Client(where, find_tools(context, where), wanted.address, user, secret, wanted.auth_database)
