"""The checks of `doctor` that engines make for their clusters."""

from __future__ import annotations

from typing import Any

import pytest
from toy_cli import Entry

from hasteward import (
    Check,
    CheckStatus,
    ClusterRef,
    EngineContext,
    FoundCluster,
    Known,
    OptionSpec,
    RunFailed,
    Unread,
    hookimpl,
)
from hasteward.hookspecs import ENGINE_GROUP
from hasteward.ports.kubernetes import ApiUnavailable
from hasteward.testing import ToyEngine

from tests.plugins.kit.simple.notebook import Notebook

BOX = FoundCluster(ClusterRef("toy", "db", "box"))
ALWAYS = {"system", "python", "restic", "repository", "kubernetes", "rights", "engines"}


def of_engines(cli: Any) -> tuple[int, list[dict[str, Any]]]:
    """The exit code, and the checks other than the generic ones."""
    done = cli("doctor", "-n", "db", "-o", "json")
    return done.code, [one for one in done.data["checks"] if one["name"] not in ALWAYS]


@pytest.fixture(autouse=True)
def shelf(cli: Any, monkeypatch: pytest.MonkeyPatch, tmp_path: Any) -> None:
    restic = tmp_path / "restic"
    restic.write_text('#!/bin/sh\necho \'{"message_type":"version","version":"0.19.0"}\'\n')
    restic.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    cli.toy.clusters = Known((BOX,), "the shelf")


def test_what_an_engine_finds_is_shown_with_the_cluster_and_the_remedy(cli: Any) -> None:
    cli.toy.checked = (
        Check("key", "it has its key"),
        Check("spring", "its spring is old", CheckStatus.WARNING, "kubectl get boxes -n db"),
    )

    code, found = of_engines(cli)

    assert code == 0
    assert [(one["name"], one["state"], one["text"]) for one in found] == [
        ("key", "ok", "toy/db/box: it has its key"),
        ("spring", "warning", "toy/db/box: its spring is old"),
    ]
    assert found[0]["cluster"] == {"engine": "toy", "namespace": "db", "name": "box"}
    assert "next: kubectl get boxes -n db\n" in cli("doctor", "-n", "db").out


def test_a_cluster_is_checked_with_the_flags_of_its_engine(cli: Any) -> None:
    class Keyed(ToyEngine):
        @hookimpl
        def options(self) -> tuple[OptionSpec, ...]:
            return (OptionSpec("key_from", "Where the key is.", default="the drawer"),)

        @hookimpl
        def checks(self, context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
            return (Check("key", f"the key of {cluster.name} is in {context.options['key_from']}"),)

    keyed = Keyed()
    keyed.clusters = cli.toy.clusters
    cli.entries = [Entry("toy", ENGINE_GROUP, keyed)]

    assert "is in a pocket" in cli("doctor", "-n", "db", "-e", "toy", "--key-from", "a pocket").out


def test_a_problem_of_a_cluster_fails_the_run(cli: Any) -> None:
    cli.toy.checked = (Check("key", "it has no key", CheckStatus.PROBLEM),)

    assert of_engines(cli)[0] == 4


@pytest.mark.parametrize(
    ("error", "state", "code"),
    [
        (ApiUnavailable("nobody answers"), "skipped", 0),
        (RunFailed("it fell apart"), "problem", 4),
        (ZeroDivisionError("oops"), "problem", 4),
    ],
)
def test_an_engine_that_fails_is_reported_and_stops_nothing(
    error: Exception, state: str, code: int, cli: Any
) -> None:
    cli.toy.trouble = error

    ended, (one,) = of_engines(cli)

    assert (ended, one["name"], one["state"]) == (code, "cluster", state)


def test_clusters_that_could_not_be_listed_were_not_checked(cli: Any) -> None:
    cli.toy.clusters = Unread("a time-out")

    code, (one,) = of_engines(cli)

    assert (code, one["state"], one["text"]) == (0, "skipped", "toy: a time-out")


def test_an_object_that_cannot_be_used_is_a_problem(cli: Any) -> None:
    cli.toy.clusters = Known((FoundCluster(BOX.cluster, problem="spec.type is wrong"),), "the shelf")

    code, (one,) = of_engines(cli)

    assert (code, one["text"]) == (4, "toy/db/box: spec.type is wrong")


def test_a_named_cluster_is_checked_by_an_engine_that_lists_none(cli: Any) -> None:
    cli.entries.append(Entry("notebook", ENGINE_GROUP, Notebook()))

    checks = cli("doctor", "-e", "notebook", "-n", "db", "-c", "shop", "-o", "json").data["checks"]

    assert [check["text"] for check in checks if check["name"] not in ALWAYS] == [
        "notebook/db/shop: no pod in namespace db has the name or the app label shop"
    ]
