"""Every cluster that exists, each with its triage."""

from __future__ import annotations

import signal
import threading
from typing import Any

import pytest

from hasteward import (
    Capability,
    ClusterObject,
    ClusterRef,
    DependencyError,
    EngineSpec,
    Forbidden,
    FoundCluster,
    Known,
    RunFailed,
    Unread,
    hookimpl,
)
from hasteward.domain.capability import EngineInfo
from hasteward.domain.errors import HastewardError
from hasteward.domain.report import Authority, Severity
from hasteward.hookspecs import ENGINE_GROUP
from hasteward.ports.kubernetes import ApiUnavailable
from hasteward_operator.policies.rules import PREFIX
from hasteward_testing.toy.engine import BOXES


def clusters(*names: str, **more: Any) -> Known[tuple[FoundCluster, ...]]:
    refs = (ClusterRef("toy", *name.split("/")) for name in names)
    return Known(tuple(FoundCluster(ref, **more) for ref in refs), "the shelf")


def troubled(cli: Any, **errors: HastewardError) -> None:
    """Triage fails for the clusters of these names."""
    triage = cli.toy.triage

    @hookimpl
    def failing(context: Any, cluster: ClusterRef) -> Any:
        if cluster.name in errors:
            raise errors[cluster.name]
        return triage(context=context, cluster=cluster)

    cli.toy.triage = failing


def test_every_cluster_has_a_line(cli: Any) -> None:
    cli.toy.clusters = clusters("web/box", "db/box")

    done = cli("get", "status")

    assert done.code == 0
    assert [line.split() for line in done.out.splitlines()[:3]] == [
        ["NAMESPACE", "CLUSTER", "ENGINE", "STATUS", "HEALTHY", "PRIMARY", "REASON"],
        ["db", "box", "toy", "healthy", "3/3", "box-1"],
        ["web", "box", "toy", "healthy", "3/3", "box-1"],
    ]


def test_only_the_flag_narrows_the_status_to_one_cluster(cli: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    cli.toy.clusters = clusters("db/away", "db/box")
    troubled(cli, away=RunFailed("nobody answers"))
    monkeypatch.setenv("HASTEWARD_CLUSTER", "box")

    narrowed = cli("get", "status", "-c", "box", "-o", "json")
    unknown = cli("get", "status", "-c", "bx")

    assert (narrowed.code, [row["cluster"]["name"] for row in narrowed.data["clusters"]]) == (0, ["box"])
    assert cli("get", "status").code == 5
    assert unknown.code == 3
    assert unknown.err == "error: no cluster 'bx' was found\n  next: hasteward get status\n"


def test_an_unhealthy_and_an_unreadable_cluster_do_not_stop_the_others(cli: Any) -> None:
    cli.toy.clusters = clusters("db/away", "db/box")
    troubled(cli, away=RunFailed("nobody answers"))

    partly = cli("get", "status", "-o", "json")
    cli.machine.harm("stopped", "box-3")
    ill = cli("get", "status", "-o", "json")

    assert [partly.code, ill.code] == [5, 20]
    assert [(one["state"], one["reason"]) for one in partly.data["clusters"]] == [
        ("unread", "nobody answers"),
        ("healthy", ""),
    ]
    assert ill.data["clusters"][1]["state"] == "unhealthy"
    assert ill.data["clusters"][1]["reason"] == "box-3: its server is stopped"
    assert "Look at it: hasteward triage -e toy -c box -n db\n" in cli("get", "status").out


def test_the_table_has_the_first_reason_with_its_whole_parenthesis(cli: Any) -> None:
    cli.toy.clusters = clusters("db/away", "db/box")
    troubled(cli, away=RunFailed("no answer (no pod; no PVC); nor from the others"))

    row = cli("get", "status").out.splitlines()[1]

    assert row.endswith("  no answer (no pod; no PVC)")


def test_a_namespace_limits_the_list_and_all_namespaces_do_not(
    cli: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    cli.toy.clusters = clusters("web/box", "db/box")
    monkeypatch.setenv("HASTEWARD_NAMESPACE", "db")

    def seen(*argv: str) -> list[str]:
        found = cli("get", "status", *argv, "-o", "json").data["clusters"]
        return [one["cluster"]["namespace"] for one in found]

    assert [seen(), seen("-A"), seen("-n", "web")] == [["db"], ["db", "web"], ["web"]]
    assert cli("get", "status", "-A", "-n", "web").code == 3


class WithoutDiscovery(EngineSpec):
    """An engine that predates the `discover` hook."""

    @hookimpl
    def info(self) -> EngineInfo:
        return EngineInfo("silent", "an older engine")


def test_an_engine_that_cannot_discover_is_named_and_is_no_failure(cli: Any) -> None:
    cli.toy.clusters = clusters("db/box")
    cli.entries.append(type(cli.entries[0])("silent", ENGINE_GROUP, WithoutDiscovery()))

    done = cli("get", "status")

    assert done.code == 0
    assert "not listed silent: engine silent does not support discover" in done.out
    assert cli("get", "status", "-e", "silent").code == 3
    assert cli("get", "status", "-e", "Toy").code == 0


@pytest.mark.parametrize(
    ("listed", "hint"), [(Forbidden("not allowed to list"), "give --namespace"), (Unread("a time-out"), "")]
)
def test_a_list_that_could_not_be_read_is_no_empty_one(listed: Unread, hint: str, cli: Any) -> None:
    cli.toy.clusters = listed

    done = cli("get", "status", "-o", "json")

    assert done.code == 4
    assert "The clusters could not be listed.\n" in cli("get", "status").out
    told = {"engine": "toy", "asked": True, "reason": listed.reason, "next": hint}
    assert (done.data["clusters"], done.data["unlisted"]) == ([], [told])


def test_without_an_api_server_there_is_an_error_and_no_list(cli: Any) -> None:
    def away(_call: str) -> None:
        raise ApiUnavailable("nobody answers")

    cli.kubernetes.on_call = away

    done = cli("get", "status")

    assert (done.code, done.out) == (DependencyError.exit_code, "")


def test_clusters_that_cannot_be_triaged_are_listed_with_the_reason(cli: Any) -> None:
    cli.toy.clusters = Known(
        (*clusters("db/box").value, *clusters("db/odd", problem="spec.type is wrong").value), "the shelf"
    )
    cli.toy.lacks = (Capability.TRIAGE,)

    done = cli("get", "status", "-o", "json")

    assert done.code == 5
    assert [(one["state"], one["reason"]) for one in done.data["clusters"]] == [
        ("untriaged", "engine toy does not support triage: not written yet"),
        ("unread", "spec.type is wrong"),
    ]


def test_a_cluster_that_its_engine_only_backs_up_is_no_fault(cli: Any) -> None:
    cli.toy.clusters = clusters("db/box", untriaged="it has no members")

    done = cli("get", "status", "-o", "json")

    assert done.code == 0
    assert [(one["state"], one["reason"]) for one in done.data["clusters"]] == [
        ("untriaged", "it has no members")
    ]


def test_several_are_triaged_at_a_time_and_no_more_than_that(cli: Any) -> None:
    cli.toy.clusters = clusters(*(f"db/box-{number}" for number in range(9)))
    lock, now, most = threading.Lock(), [], []
    meeting = threading.Barrier(3)
    triage = cli.toy.triage

    @hookimpl
    def counted(context: Any, cluster: ClusterRef) -> Any:
        with lock:
            now.append(cluster)
            most.append(len(now))
        meeting.wait(20)  # times out unless three run concurrently
        with lock:
            now.remove(cluster)
        return triage(context=context, cluster=cluster)

    cli.toy.triage = counted

    assert cli("get", "status").code == 0
    assert max(most) <= 4


@pytest.mark.no_cover  # a signal handler that raises inside the tracer leaves its lock held
def test_an_interrupt_does_not_wait_for_a_server_that_does_not_answer(cli: Any) -> None:
    cli.toy.clusters = clusters("db/box")
    silent = threading.Event()
    us = threading.main_thread().ident
    assert us is not None

    def interrupt_and_hang() -> None:
        signal.pthread_kill(us, signal.SIGINT)
        silent.wait()

    cli.toy.trouble = interrupt_and_hang

    done = cli("get", "status")
    silent.set()

    assert done.code == 130


@pytest.mark.parametrize(
    ("authority", "grave", "state"),
    [
        (Authority.DIVERGED, False, "split-brain"),
        (Authority.UNDETERMINABLE, False, "unknown"),
        (Authority.UNDETERMINABLE, True, "unhealthy"),
        (Authority.LEADER_NOT_PRIMARY, False, "unhealthy"),
    ],
)
def test_the_one_word_status_of_a_cluster(authority: Authority, grave: bool, state: str, cli: Any) -> None:
    from dataclasses import replace

    from hasteward import Diagnosis

    cli.toy.clusters = clusters("db/box")
    triage = cli.toy.triage
    found = Diagnosis("toy.grave", Severity.CRITICAL, "the lid is off", (), "") if grave else None

    @hookimpl
    def other(context: Any, cluster: ClusterRef) -> Any:
        report = triage(context=context, cluster=cluster)
        return replace(
            report, authority=authority, authority_reason="because", diagnoses=(found,) if found else ()
        )

    cli.toy.triage = other

    done = cli("get", "status", "-o", "json")

    assert done.code == 20
    (one,) = done.data["clusters"]
    assert (one["state"], one["reason"]) == (state, "the lid is off" if grave else "because")


def test_what_the_operator_has_published_is_shown_without_a_triage(cli: Any) -> None:
    written = {
        "last-triage": "2026-03-01T12:00:00Z",
        "last-triage-result": "split-brain",
        "last-triage-reason": "why",
    }
    annotations = {PREFIX + name: text for name, text in written.items()} | {"example.org/note": "not ours"}
    declared = ClusterObject(BOXES, "Box", "db", "box", "uid", annotations)
    cli.toy.clusters = Known(
        (*clusters("db/box", declared_by=declared).value, *clusters("db/new").value), "the shelf"
    )
    troubled(cli, box=RunFailed("triaged"), new=RunFailed("triaged"))

    done = cli("get", "status", "--published", "-o", "json")

    assert done.code == 20
    assert [
        [one[name] for name in ("state", "reason", "triaged", "annotations")] for one in done.data["clusters"]
    ] == [
        ["split-brain", "why", "2026-03-01T12:00:00Z", written],
        ["untriaged", "no operator has triaged it", None, {}],
    ]
