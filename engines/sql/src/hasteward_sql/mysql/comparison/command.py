"""The command with which a user logs in to a server, without a secret in it. Pure."""

from __future__ import annotations

from hasteward import PodRef
from hasteward_sql.mysql.collect.client import Server


def client_command(server: Server) -> list[str]:
    """A client that reads statements from its standard input, in the place where our own clients run."""
    place = server.place
    if isinstance(place, PodRef):
        prefix = ["kubectl", "exec", "-i", "-n", place.namespace, place.name, "-c", place.container, "--"]
    else:
        prefix = list(place.shown_prefix)
    client = [server.client, *server.connection()]
    if not server.password:
        return [*prefix, *client]
    # Behind ssh and in a container, the client has no terminal on which to ask for the password.
    if "ssh" in prefix:
        return [*prefix, *client]
    if "exec" not in prefix:
        return [*prefix, *client, "--password"]
    name = "ROOT_PASSWORD" if server.user == "root" else "PASSWORD"
    from_file = f'$(cat "${{MARIADB_{name}_FILE:-${{MYSQL_{name}_FILE:-/dev/null}}}}")'
    password = f"${{MARIADB_{name}:-${{MYSQL_{name}:-{from_file}}}}}"
    return [*prefix, "sh", "-c", f'MYSQL_PWD={password} exec "$0" "$@"', *client]
