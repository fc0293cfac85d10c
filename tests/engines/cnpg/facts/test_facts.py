"""The pure readers: memory, disk, objects, WAL positions."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hasteward.domain.capability import Capability
from hasteward.testing import load_engine
from hasteward_cnpg.evidence.cluster import ContainerState
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.facts.capacity import MIB, parse_df, parse_memory, producer_limit, rounded_size
from hasteward_cnpg.facts.names import claim_of_tablespace, next_member
from hasteward_cnpg.facts.objects import helper_facts, parse_cluster, parse_fences, parse_pod, parse_volumes
from hasteward_cnpg.facts.server import parse_server
from hasteward_cnpg.plugin import plugin


def test_the_engine_says_what_it_can() -> None:
    info = plugin.info()

    assert (info.name, info.dump_file, info.dump_format) == ("cnpg", "pgdumpall.sql", "postgresql-sections-2")
    assert all(map(load_engine(plugin).supports, Capability))


@pytest.mark.parametrize(
    ("text", "free"),
    [
        (f"{1000 * MIB}\n{900 * MIB}\ninactive_file {600 * MIB}\n", 700 * MIB),
        (f"{1000 * MIB}\n{900 * MIB}\n", 100 * MIB),
        (f"max\n{900 * MIB}\ninactive_file 1\n", None),
        ("", None),
        ("cat: memory.max: No such file or directory", None),
        ("1\n2\n3\n", None),
    ],
)
def test_free_memory_counts_what_only_caches_files(text: str, free: int | None) -> None:
    assert parse_memory(text) == free


def test_the_producer_gets_half_of_what_is_free_or_no_limit() -> None:
    assert [producer_limit(free) for free in (None, 255 * MIB, 256 * MIB)] == [0, 0, 128 * MIB]


def test_df_is_read_with_spaces_in_its_names() -> None:
    text = "Filesystem 1024-blocks Used Available Capacity Mounted on\n//nas/a b 100 40 60 40% /var/my data\n"

    (volume,) = parse_df(text)

    assert (volume.device, volume.free, volume.mount) == ("//nas/a b", 60 * 1024, "/var/my data")
    for bad in ("", "Filesystem\n", "Filesystem\ngarbage\n"):
        with pytest.raises(ValueError, match="df"):
            parse_df(bad)


def test_sizes_for_people() -> None:
    assert [rounded_size(n) for n in (0, 1023, 1536, 10 * MIB, 5000 * MIB, 9 * 1024**4)] == [
        "0 B",
        "1023 B",
        "1.5 KiB",
        "10 MiB",
        "4.9 GiB",
        "9216 GiB",
    ]


def test_fences() -> None:
    assert parse_fences('["pg-1", "pg-2"]') == (frozenset({"pg-1", "pg-2"}), "")
    assert parse_fences("") == parse_fences("[]") == (frozenset(), "")
    assert "not a list" in parse_fences('{"pg-1": 1}')[1]


def test_a_pod_is_judged_by_its_container_called_postgres() -> None:
    statuses = [
        {"name": "plugin", "ready": True, "state": {"running": {}}},
        {
            "name": "postgres",
            "ready": False,
            "restartCount": 4,
            "state": {"waiting": {"reason": "OOMKilled"}},
        },
    ]
    pod = parse_pod({"metadata": {}, "status": {"phase": "Running", "containerStatuses": statuses}})

    assert (pod.container, pod.reason, pod.restarts, pod.serving) == (
        ContainerState.WAITING,
        "OOMKilled",
        4,
        False,
    )
    assert parse_pod({"status": {"phase": "Pending"}}).container is ContainerState.MISSING


def test_an_empty_cluster_names_nobody() -> None:
    facts = parse_cluster({"metadata": {}, "spec": {"instances": 3}})

    assert (facts.instance_names, facts.current_primary, facts.hibernated) == ((), "", False)


def test_detached_volumes_are_no_members() -> None:
    claim = {"metadata": {"name": "pg-4", "annotations": {"cnpg.io/pvcStatus": "detached"}}}

    found = parse_volumes([claim])

    assert (found.owners, found.detached) == (frozenset(), ("pg-4",))


@pytest.mark.parametrize(
    ("members", "gone", "new"),
    [
        (("pg-1", "pg-2", "pg-3"), "pg-2", "pg-2"),
        (("pg-1", "pg-4", "pg-5"), "pg-4", "pg-2"),
        (("my-pg-2", "my-pg-3"), "my-pg-3", "my-pg-1"),
    ],
)
def test_a_new_member_has_the_lowest_number_that_is_free(
    members: tuple[str, ...], gone: str, new: str
) -> None:
    assert next_member(members, gone) == new


@pytest.mark.parametrize(
    ("space", "claim"),
    [("fast", "pg-1-tbs-fast"), ("Cold_data", "pg-1-tbs-cold-data"), ("_own", "pg-1-tbs-1own")],
)
def test_the_claim_of_a_tablespace_has_a_name_that_kubernetes_allows(space: str, claim: str) -> None:
    assert claim_of_tablespace("pg-1", space) == claim


@pytest.mark.parametrize(
    ("pod", "container", "declared", "user"),
    [
        ({"runAsUser": 26}, {}, {}, 26),
        ({"runAsUser": 1000680000, "fsGroup": 5}, {"runAsNonRoot": True}, {}, 1000680000),
        ({"runAsUser": 26}, {"runAsUser": 7}, {}, 7),
        ({"runAsNonRoot": True}, {}, {}, None),
        ({"runAsNonRoot": True}, {}, {"postgresUID": 99}, 99),
        ({}, {}, {}, 26),
    ],
    ids=["the operator's", "the platform's", "the container's own", "nobody's", "declared", "not told"],
)
def test_a_helper_runs_as_the_servers_user(
    pod: dict[str, Any], container: dict[str, Any], declared: dict[str, Any], user: int | None
) -> None:
    """A different user could not read the files, or would be rejected by a platform that assigns UIDs."""
    server = {"name": "postgres", "image": "postgresql:17", "securityContext": container}
    found = helper_facts({"spec": declared}, {"spec": {"securityContext": pod, "containers": [server]}}, {})

    assert (found.user, found.fs_group) == (user, pod.get("fsGroup"))


@pytest.mark.parametrize("document", [None, [], {}, {"in_recovery": 1}, {"in_recovery": True}])
def test_an_answer_of_another_shape_is_an_error(document: object) -> None:
    with pytest.raises(ValueError, match=r"lacks|not|neither"):
        parse_server(document)


positions = st.integers(min_value=0, max_value=2**64 - 1)


@given(positions, positions)
def test_positions_sort_and_subtract_like_their_numbers(a: int, b: int) -> None:
    assert Lsn.parse(str(Lsn(a))) == Lsn(a)
    assert (Lsn(a) < Lsn(b)) == (a < b)
    assert Lsn(a) - Lsn(b) == a - b


@pytest.mark.parametrize("text", ["", "0", "/", "0/", "g/0", "123456789/0", "0/0/0", "-1/0", " 0/0", "0/0\n"])
def test_what_is_no_position_is_an_error(text: str) -> None:
    with pytest.raises(ValueError, match="not a WAL position"):
        Lsn.parse(text)


@pytest.mark.parametrize("catalog", [True, False])
def test_without_any_pod_a_helper_gets_the_extensions_that_the_cluster_names(catalog: bool) -> None:
    whole = {"name": "postgis", "image": {"reference": "postgis:3"}, "ld_library_path": ["/system"]}
    cluster = {
        "spec": {"postgresql": {"extensions": [{"name": "postgis", "image": {}} if catalog else whole]}},
        "status": {"image": "postgresql:18", "pgDataImageInfo": {"extensions": [whole] if catalog else None}},
    }

    found = helper_facts(cluster, None, {}).provisions

    assert found.images == ((whole["image"], {"name": "postgis", "mountPath": "/extensions/postgis"}),)
    assert found.library_path == "/extensions/postgis/system"
