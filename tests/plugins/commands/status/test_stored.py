"""Whether a repository would be lost with a cluster's machine."""

from __future__ import annotations

import shlex
import socket
from datetime import UTC, datetime

import pytest

from hasteward.app.world import World
from hasteward.domain.cluster import ClusterRef
from hasteward.ports.host import HostRef
from hasteward.ports.request import ClusterRequest
from hasteward_commands.status.stored import machine_of, stored_in
from hasteward_monitoring.listings import RepositoryContents

SHOP = ClusterRef("standalone", "office", "shop")


def is_apart(request: ClusterRequest, location: str) -> bool | None:
    machine = machine_of(World().plugins(), request)
    (stored,) = stored_in([RepositoryContents("it", location)], SHOP, machine, datetime.now(UTC))
    return stored.is_apart


@pytest.mark.parametrize(
    ("via", "location", "expected"),
    [
        ("", "/", False),
        ("docker exec -i db", "local:/", False),
        ("env A=b sudo -u postgres", "rest:http://user:p@ss@127.0.0.1:8000/shop", False),
        ("", "s3:http://[::1]:9000/bucket", False),
        ("", "sftp:me@THIS:/backups", False),
        ("", "s3:s3.example.org/bucket", True),
        ("", "b2:bucket:shop", True),
        ("", "/no/such/volume", None),
        ("ssh root@db1.example.org", "/", True),
        ("ssh localhost", "/", False),
        ("ssh -p 22 db1.example.org", "sftp:backup@db1.example.org:/backups", False),
        ("lxc-attach -n db --", "/", None),
        ("lxc-attach -n db --", "s3:s3.example.org/bucket", True),
    ],
)
def test_a_repository_is_judged_from_the_machine_of_the_cluster(
    via: str, location: str, *, expected: bool | None
) -> None:
    request = ClusterRequest(SHOP, via=HostRef(tuple(shlex.split(via))))
    assert is_apart(request, location.replace("THIS", socket.gethostname())) is expected


def test_a_directory_here_outlives_a_server_in_kubernetes_or_on_the_network() -> None:
    assert is_apart(ClusterRequest(SHOP), "/")
    assert is_apart(ClusterRequest(SHOP, via=HostRef(), options={"db_host": "db1.example.org"}), "/")
