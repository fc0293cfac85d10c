"""Policies as `get policies` and `get status` show them, the forms of an answer, and ``--watch``."""

from __future__ import annotations

import json
from collections.abc import Callable
from datetime import timedelta
from functools import partial
from typing import Any

import pytest
import yaml

from hasteward import ClusterRef, FoundCluster, Known
from hasteward.ports.discovery import ClusterObject
from hasteward.ports.kubernetes import ApiForbidden, ApiNotFound, ApiUnavailable, Resource
from hasteward_operator.policies.kinds import POLICIES, REPOSITORIES
from hasteward_operator.policies.rules import PREFIX
from hasteward_testing.clock import VirtualClock

BOXES = Resource("toys.example.com", "v1", "boxes")


def policy(cli: Any, name: str, **spec: Any) -> None:
    cli.kubernetes.add(POLICIES, {"metadata": {"name": name}, "spec": spec})


def found(name: str, **annotations: str) -> FoundCluster:
    namespace, _, own = name.partition("/")
    said = {PREFIX + key.replace("_", "-"): value for key, value in annotations.items()}
    declared_by = ClusterObject(BOXES, namespace, own, annotations=said)
    return FoundCluster(ClusterRef("toy", namespace, own), declared_by)


@pytest.fixture
def shelf(cli: Any) -> Any:
    """Three clusters: one that the operator has served, one that it has not yet, one without a policy."""
    now = cli.world.clock().now()
    policy(cli, "daily", backupSchedule="0 2 * * *", repositories=["main"], verifySchedule="0 4 * * 0")
    cli.toy.clusters = Known(
        (
            found(
                "db/old",
                policy="daily",
                managed="true",
                last_backup=(now - timedelta(hours=9)).isoformat(),
                last_verify=(now - timedelta(days=3)).isoformat(),
                last_native_backup=(now - timedelta(days=2)).isoformat(),
                next_backup=(now + timedelta(minutes=20)).isoformat(),
            ),
            found("db/new", policy="daily", suspend="maybe"),
            found("web/free"),
        ),
        "the shelf",
    )
    return cli


def test_policies_are_listed_with_their_clusters_and_what_is_wrong(shelf: Any) -> None:
    policy(shelf, "odd", mode="heal")
    done = shelf("get", "policies")

    assert done.code == 0
    lines = done.out.splitlines()
    assert lines[0].split() == ["NAME", "BACKUP", "TRIAGE", "MODE", "REPOSITORIES", "CLUSTERS"]
    assert lines[1].split() == ["daily", *["0", "2", "*", "*", "*"], "-", "triage", "main", "2"]
    assert lines[2].startswith("problem BackupPolicy odd cannot be used: spec.mode: ")
    assert lines[3].startswith(f"problem toy/db/new: annotation {PREFIX}suspend: 'maybe'")
    assert "7 last, 30 daily, 12 weekly, 24 monthly" in shelf("get", "policies", "-owide").out
    assert shelf("get", "policies", "-n", "web", "-o", "json").data["policies"][0]["clusters"] == []


def test_without_the_definition_there_is_the_command_that_installs_it(cli: Any) -> None:
    def unknown(call: str) -> None:
        if call == "list backuppolicies":
            raise ApiNotFound("not served", code="kubernetes.kind_unknown")

    cli.kubernetes.on_call = unknown
    done = cli("get", "policies")

    assert done.code == 3
    assert "next: kubectl apply --server-side -k deploy/crds" in done.err


def test_status_tells_what_was_done_and_what_comes_next(shelf: Any) -> None:
    header, new, old, free = (line.split("  ") for line in shelf("get", "status").out.splitlines()[:4])

    def cells(line: list[str]) -> list[str]:
        return [cell.strip() for cell in line if cell.strip()]

    assert cells(header)[6:] == ["LAST BACKUP", "LAST TEST", "NEXT RUN", "WOULD LOSE", "REASON"]
    # the clock says 03:04 on a Friday
    assert cells(old)[6:10] == ["9h, 2d (native)", "3d", "backup in 22h", "9h"]
    assert cells(new)[6:10] == ["-", "-", "backup in 22h", "everything"]
    assert cells(free)[6:] == ["-", "-", "-", "unknown"]
    assert "no operator has taken over db/new: " in shelf("get", "status").out
    wide = shelf("get", "status", "-o", "wide").out.splitlines()
    assert wide[0].split()[-3:] == ["POLICY", "MODE", "REASON"]
    assert wide[2].rpartition("UTC")[2].split()[:2] == ["daily", "triage"]


def test_the_tasks_of_a_policy_are_those_in_effect_for_the_cluster(cli: Any) -> None:
    policy(cli, "own", backupSchedule="0 2 * * *", pruneSchedule="0 5 * * 0", repositories=["near"])
    cli.toy.clusters = Known(
        (found("db/box", policy="own", **{"backup-schedule": "0 4 * * *"}),), "the shelf"
    )

    (box,) = cli("get", "status", "-o", "json").data["clusters"]

    tasks = {task["command"]: (task["schedule"], task["keeps"]) for task in box["policy"]["tasks"]}
    assert tasks["backup"] == ("0 4 * * *", "")
    assert tasks["prune"] == ("0 5 * * 0", "the last 7, 30 daily, 12 weekly, 24 monthly")


def test_a_suspended_cluster_has_no_next_run(cli: Any) -> None:
    policy(cli, "off", backupSchedule="0 2 * * *", suspend=True)
    cli.toy.clusters = Known((found("db/box", policy="off"),), "the shelf")

    (box,) = cli("get", "status", "-o", "json").data["clusters"]

    assert (box["policy"]["name"], box["policy"]["suspended"], box["policy"]["nextRun"]) == (
        "off",
        True,
        None,
    )
    assert "  suspended" in cli("get", "status").out


def test_without_the_right_to_read_policies_the_annotations_are_shown(shelf: Any) -> None:
    def denied(call: str) -> None:
        if call == "list backuppolicies":
            raise ApiForbidden("not allowed")

    shelf.kubernetes.on_call = denied
    done = shelf("get", "status")

    assert (done.code, done.err) == (0, "")
    assert [line.split()[6:] for line in done.out.splitlines()[1:3]] == [
        ["-", "-", "-"],
        ["9h,", "2d", "(native)", "3d", "backup", "in", "20m"],
    ]


def test_nobody_needs_a_right_on_policies_where_no_cluster_names_one(cli: Any) -> None:
    calls: list[str] = []
    cli.kubernetes.on_call = calls.append
    cli.kubernetes.denied.add(("list", "backuppolicies"))
    cli.toy.clusters = Known((found("db/box", last_backup="yesterday\x1b[2J"),), "the shelf")

    done = cli("get", "status")

    assert (done.code, "list backuppolicies" in calls, "yesterday" in done.out) == (0, False, False)


@pytest.mark.parametrize("form", [("-o", "yaml"), ("-oyaml",), ("-o=yaml",), ("--output", "yaml")])
def test_yaml_says_what_json_says(form: tuple[str, ...], shelf: Any) -> None:
    as_yaml = yaml.safe_load(shelf("get", "policies", *form).out)
    as_json = shelf("get", "policies", "-ojson").envelope

    assert as_yaml["data"] == as_json["data"]
    assert list(as_yaml) == list(as_json)


def test_no_way_to_write_yaml_shows_a_secret(cli: Any, monkeypatch: pytest.MonkeyPatch, store: Any) -> None:
    secret = "it's: \u00e9 #secret"
    monkeypatch.setenv("RESTIC_PASSWORD", secret)

    done = cli("get", "backups", "--backups-path", f"/x/{secret}/y", "-n", secret, "-oyaml")

    assert "#secret" not in done.out + done.err


def interrupted(cli: Any, **changes: Callable[[], None]) -> None:
    """Interrupt a watch after a minute; `changes` happen at the second in their name, as in ``at_15``."""

    def interrupt() -> None:
        raise KeyboardInterrupt

    clock = VirtualClock()
    for second, change in {**changes, "at_60": interrupt}.items():
        clock.after(int(second.removeprefix("at_")), change)
    cli.clock = lambda: clock


def test_a_watch_prints_only_what_is_new(shelf: Any) -> None:
    def fall_ill() -> None:
        shelf.machine.harm("stopped", "old-3", "new-3", "free-3")

    def away(_call: str) -> None:
        raise ApiUnavailable("nobody answers")

    interrupted(shelf, at_15=fall_ill, at_35=lambda: setattr(shelf.kubernetes, "on_call", away))

    done = shelf("get", "status", "--watch")

    lines = done.out.splitlines()
    told = [line.split()[3] for line in lines if line.startswith(("db", "web"))]
    assert done.code == 130
    assert told == ["healthy"] * 3 + ["unhealthy"] * 3
    assert sum(line.startswith("NAMESPACE") for line in lines) == 1
    assert done.err.count("warning: nobody answers\n") == 1


def test_a_watch_warns_of_a_second_outage_too(shelf: Any) -> None:
    def away(_call: str) -> None:
        raise ApiUnavailable("nobody answers")

    go, come = (partial(setattr, shelf.kubernetes, "on_call", one) for one in (away, lambda _: None))
    interrupted(shelf, at_5=go, at_25=come, at_45=go)

    assert shelf("get", "status", "--watch").err.count("warning: nobody answers\n") == 2


def test_a_watch_in_json_prints_a_document_for_every_change(shelf: Any) -> None:
    interrupted(shelf, at_12=lambda: policy(shelf, "new"))

    *documents, end = shelf("get", "policies", "-w", "--output", "jsonl").lines

    names = [[one["name"] for one in document["data"]["policies"]] for document in documents]
    assert names == [["daily"], ["daily", "new"]]
    assert end["exitCode"] == 130


def test_the_repositories_of_the_cluster_are_listed_as_the_operator_found_them(cli: Any) -> None:
    secret = {"name": "restic", "namespace": "vault"}
    for name, status in (
        ("main", {"ready": True, "snapshotCount": 3, "totalSize": 2048, "lastCheck": "2026-01-02T03:04:05Z"}),
        ("broken", {"ready": False, "lastError": "the disk is full"}),
        ("unseen", {}),
    ):
        spec = {"restic": {"repository": f"/no/such/{name}", "passwordSecretRef": secret}}
        cli.kubernetes.add(REPOSITORIES, {"metadata": {"name": name}, "spec": spec, "status": status})

    done = cli("get", "repositories", "-A")

    assert done.code == 5
    assert [line.split()[:6] for line in done.out.splitlines()[1:4]] == [
        ["kubernetes:broken", "/no/such/broken", "failed", "-", "-", "-"],
        ["kubernetes:main", "/no/such/main", "ready", "3", "2.0", "KiB"],
        ["kubernetes:unseen", "/no/such/unseen", "known", "-", "-", "-"],
    ]
    assert "kubernetes:broken: the disk is full\n" in done.out
    assert cli.asked == []


def test_status_names_what_is_overdue_and_a_policy_that_is_gone(cli: Any) -> None:
    now = cli.world.clock().now()
    policy(cli, "daily", backupSchedule="0 2 * * *", method="native")
    last = (now - timedelta(days=2)).isoformat()
    late, lost = found("db/late", policy="daily", last_native_backup=last), found("db/lost", managed="true")
    cli.toy.clusters = Known((late, lost), "the shelf")

    done = cli("get", "status")

    first, second = (line for line in done.out.splitlines() if line.startswith("not kept"))
    assert done.code == 20
    assert first == (
        "not kept db/late: no native backup has succeeded since one was due at 2026-01-01 02:00 UTC:"
        " no run is recorded; is hasteward's operator running?"
    )
    assert second.startswith(f"not kept db/lost: the annotation {PREFIX}policy is gone")


def test_an_obstacle_in_an_annotation_cannot_control_the_terminal(cli: Any) -> None:
    policy(cli, "daily", backupSchedule="0 2 * * *", method="native")
    row = {"kind": "native", "due": "2025-01-01T00:00:00Z", "error": "x", "obstacle": "full\x1b[2J"}
    cli.toy.clusters = Known((found("db/box", policy="daily", promises=json.dumps([row])),), "the shelf")

    done = cli("get", "status")

    assert (done.code, "full" in done.out, "\x1b" in done.out) == (20, True, False)
