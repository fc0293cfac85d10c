"""The SQL file applies in the primary of its cluster, whichever server that is by then."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.engines.sql.comparison.support.comparison_kit import Server
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql
from tests.engines.sql.states.support.scene import Scene
from tests.engines.sql.states.support.topology import follow, following_back

pytestmark = [pytest.mark.servers, pytest.mark.no_cover]


def file_made_on(scene: Scene, server: Server) -> dict[str, str]:
    """Write the file, and return the commands that ``diff`` suggests."""
    scene.open_shop(server)
    scene.must(server, "backup")
    scene.have_accident(server)
    (database,) = scene.write_file(server).data["databases"]
    return dict(database["commands"])


def with_same_accident(scene: Scene, server: Server) -> Server:
    scene.open_shop(server)
    scene.have_accident(server)
    return server


@contextmanager
def application_user(scene: Scene, server: Server) -> Iterator[tuple[str, ...]]:
    """Yield the client's arguments for a user with no privilege outside of ``shop``."""
    if scene.is_postgresql:
        scene.write(server, "CREATE ROLE app LOGIN; GRANT ALL ON orders TO app", "shop")
        yield ("-Uapp",)
        scene.write(server, "DROP OWNED BY app; DROP ROLE app", "shop")
    else:
        scene.write(
            server, "CREATE USER app@localhost IDENTIFIED BY 'x'; GRANT ALL ON shop.* TO app@localhost"
        )
        yield ("-uapp", "-px")
        scene.write(server, "DROP USER app@localhost")


def test_a_file_from_a_replica_applies_on_its_primary_and_after_a_failover(scene: Scene) -> None:
    servers = scene.topology
    commands = file_made_on(scene, servers.replica)

    assert (bool(commands["review"]), commands["apply"]) == (True, "")
    assert "compared" in scene.apply(with_same_accident(scene, servers.namesake))
    assert scene.apply(with_same_accident(scene, servers.successor)) == ""
    with application_user(scene, servers.replica) as login:
        at_replica = servers.replica.client(scene.file.read_bytes(), *login, "shop")
        at_primary = servers.primary.client(scene.file.read_bytes(), *login, "shop")

    assert b"is a standby" in at_replica.stderr or b"is a replica" in at_replica.stderr
    assert at_primary.returncode == 0, at_primary.stderr
    assert [scene.orders(server) for server in servers.servers] == ["1234", "1234", "1234", "134"]


def test_a_file_from_a_primary_applies_after_a_failover(scene: Scene) -> None:
    servers = scene.topology

    assert file_made_on(scene, servers.primary)["apply"]
    assert scene.apply(with_same_accident(scene, servers.successor)) == ""
    assert scene.orders(servers.successor) == "1234"


@pytest.mark.parametrize("topology", ["mariadb"], indirect=True)
def test_a_file_from_a_stopped_replica_stops_there(scene: Scene) -> None:
    replica = scene.topology.replica
    file_made_on(scene, replica)
    replica.sql("STOP REPLICA")
    try:
        scene.write_file(replica)
        error = scene.apply(replica)
    finally:
        replica.sql("START REPLICA")

    assert "is a replica" in error


@pytest.mark.parametrize(
    "topology", ["mariadb", pytest.param("mysql", marks=[pytest.mark.long, needs_mysql])], indirect=True
)
def test_a_file_from_one_of_two_primaries_applies_there(scene: Scene) -> None:
    servers = scene.topology
    with following_back(servers):
        assert file_made_on(scene, servers.primary)["apply"]
        assert "is a replica" in scene.apply(servers.replica)
        assert scene.apply(servers.primary) == ""
        follow(servers.replica, servers.primary)

    assert scene.orders(servers.replica) == "1234"


def test_no_command_applies_the_file_to_a_half_loaded_database(scene: Scene) -> None:
    primary = scene.topology.primary
    file_made_on(scene, primary)
    scene.mark_half_loaded(primary)

    (database,) = scene.write_file(primary).data["databases"]

    assert database["commands"]["apply"] == ""


def test_a_file_from_two_backups_stops_on_a_replica(scene: Scene) -> None:
    servers = scene.topology
    scene.open_shop(servers.primary)
    before = scene.must(servers.primary, "backup").data["snapshot"]
    scene.write(servers.primary, "DELETE FROM orders WHERE id = 2", "shop")
    after = scene.must(servers.primary, "backup").data["snapshot"]
    follow(servers.replica, servers.primary)

    scene.write_file(servers.primary, before, after)

    assert "on the primary" in scene.apply(servers.replica)
    if scene.is_postgresql:
        assert "not the compared cluster" in scene.apply(with_same_accident(scene, servers.namesake))
    assert scene.apply(servers.primary) == ""
