"""Which servers accept writes together, and which may do so without our knowing."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward_galera.analyse.components import (
    Component,
    components,
    is_serving,
    members_by_load,
    new_and_empty,
    possible_writers,
    servers_keep_starting,
    serves_by_probe,
    synced_members,
)
from hasteward_galera.evidence import MemberEvidence

from tests.engines.galera.support.galera_evidence import (
    FAILED,
    NO_SOCKET,
    NOTHING,
    member,
    pod,
    seen,
    serving,
    view,
    waiting,
)


def test_servers_are_grouped_by_their_view_and_the_largest_group_comes_first() -> None:
    outside = (serving(3, 99, "d", primary=False), serving(4, -1, "e"))

    assert components(seen(serving(0, 20, "a"), serving(1, 9, "bc"), serving(2, 10, "bc"), *outside)) == (
        Component(("db-1", "db-2"), "U", 10, 2, view("bc")),
        Component(("db-0",), "U", 20, 1, view("a")),
    )


def test_a_component_is_named_by_its_members_and_its_position() -> None:
    assert (
        str(Component(("db-0", "db-1"), "0123abcd-ef", 7, 3, None)) == "db-0, db-1 (3 members, at 0123abcd:7)"
    )


@pytest.mark.parametrize(
    ("first", "second", "ignored"),
    [
        (serving(0, 9, "a"), serving(1, 1, "b", "V", empty=True), [("db-1",)]),
        (serving(0, 9, "a"), serving(1, 1, "b", "V"), []),
        (serving(0, 9, "a"), serving(1, 1, "b", empty=True), []),
        (serving(0, 9, "a"), serving(1, 1, "bc", "V", empty=True), []),
        (serving(0, 9, "a", empty=True), serving(1, 1, "b", "V", empty=True), []),
    ],
)
def test_a_second_component_is_ignored_only_if_all_of_it_is_empty_and_of_a_new_history(
    first: MemberEvidence, second: MemberEvidence, ignored: list[tuple[str]]
) -> None:
    evidence = seen(first, second)

    assert [one.members for one in new_and_empty(evidence, components(evidence))] == ignored


@pytest.mark.parametrize(
    ("one", "may_write"),
    [
        (member(0, pod=FAILED), True),
        (member(0, pod=pod(ready=False)), True),
        (member(0, pod=pod(), server=NO_SOCKET), True),
        (member(0, pod=pod(ready=False), server=NO_SOCKET), False),
        (member(0, pod=NOTHING), False),
        (member(0), False),
        (serving(0, 1), False),
    ],
)
def test_a_silent_server_may_accept_writes_unless_it_is_proven_not_to(
    one: MemberEvidence, may_write: bool
) -> None:
    assert possible_writers(seen(one)) == (("db-0",) if may_write else ())


@pytest.mark.parametrize(
    "doubt",
    [{"view_only": False}, {"pod": FAILED}, {"pod": pod(ready=False)}, {"pod": pod(terminating=True)}],
)
def test_a_ready_pod_stands_in_for_a_query_only_if_our_role_allows_none(doubt: dict[str, Any]) -> None:
    facts = {"view_only": True, "pod": pod()}

    assert serves_by_probe(member(0, **facts))
    assert not serves_by_probe(member(0, **facts | doubt))


@pytest.mark.parametrize(
    ("other", "starting"),
    [
        (waiting(1, 9), True),
        (member(1, pod=pod(terminating=True)), True),
        (member(1, pod=pod(running=False, reason="ContainerCreating")), True),
        (member(1, pod=pod(running=False, reason="PodInitializing")), True),
        (member(1, pod=pod(running=False, reason="CrashLoopBackOff")), False),
        (member(1, pod=NOTHING), False),
    ],
)
def test_servers_keep_starting_only_in_an_outage(other: MemberEvidence, starting: bool) -> None:
    assert servers_keep_starting(seen(serving(0, 9, primary=False), other)) is starting
    assert not servers_keep_starting(seen(serving(0, 9), other))


def test_only_a_synced_server_that_answers_is_serving() -> None:
    synced, joining, silent = serving(0, 9), serving(1, 9, state="Joining"), member(2)

    assert synced_members(seen(synced, joining, silent)) == ["db-0"]
    assert is_serving(synced)
    assert not is_serving(joining)
    assert not is_serving(silent)


def test_the_least_busy_member_of_a_component_is_the_best_source() -> None:
    evidence = seen(
        serving(0, 9, "abcde"),
        serving(1, 9, "abcde"),
        serving(2, 9, "abcde"),
        serving(3, 9, "abcde", queue=5),
        serving(4, 9, "abcde", desynced=True),
        serving(5, 9, "f"),
        primary="db-0",
    )

    assert members_by_load(evidence, components(evidence)[0]) == ["db-2", "db-1", "db-3", "db-0", "db-4"]
