"""A protected cluster that disappears is reported, until it is back or a person has accepted its loss."""

from __future__ import annotations

import shlex
from collections.abc import Callable
from pathlib import Path

import pytest
from fast_operator import FastOperator, Fate
from receivers import Mailbox

from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.ports.kubernetes import ApiForbidden, ApiNotFound, ApiUnavailable
from hasteward_operator.policies.kinds import POLICIES
from hasteward_testing.toy.engine import BOXES
from hasteward_testing.toy.world import CLUSTER

FLAGS = "-e toy -c box -n db --backups-path kubernetes:near"
BACKUP = (
    "its last backup is of 2026-03-01 12:02 UTC, in near; if it is lost, create it again, and then:"
    f" hasteward restore {FLAGS} --original-is-gone"
)


def protected(notify: Path | None = None) -> FastOperator:
    saved = Fate(facts={"snapshot": "ab12"})
    site = FastOperator(backupSchedule="0 2 * * *", notify=notify, fate=lambda _kind, _job: saved)
    site.wait(10)
    return site


def delete(site: FastOperator) -> None:
    site.api.remove(BOXES, CLUSTER.namespace, CLUSTER.name)


def delete_while_down(site: FastOperator) -> None:
    site.kill()
    delete(site)
    site.restart()


def fail_listing(site: FastOperator, error: HastewardError) -> None:
    site.errors["list boxes"] = error
    site.annotate(touched="true")


def alarms(site: FastOperator) -> list[str]:
    """The codes of the reasons for attention, on which the metrics and `get status` must agree."""
    in_metrics = [
        labels.partition('code="')[2].partition('"')[0] for labels in site.metric("needs_attention")
    ]
    assert sorted(reason.code for reason in site.status().reasons) == sorted(in_metrics)
    return sorted(in_metrics)


@pytest.mark.parametrize("loss", [delete, delete_while_down])
def test_a_deleted_cluster_is_reported_once_until_the_printed_command_accepts_that(
    loss: Callable[[FastOperator], None],
) -> None:
    site = protected()
    loss(site)
    site.wait(3)
    site.restart()
    site.wait(1)

    status = site.status()
    (reason,) = status.reasons
    assert (status.status, alarms(site)) == (ExitCode.UNHEALTHY, ["cluster.gone"])
    assert (BACKUP in reason.message, reason.next) == (True, f"hasteward get backups {FLAGS}")
    assert site.events() == [f"ProtectionLost: {CLUSTER}: {reason.message}"]
    assert (site.condition("Kept")["status"], site.condition("NeedsAttention")["reason"]) == (
        "False",
        "ClusterGone",
    )

    name, _, value = shlex.split(reason.message.partition("on purpose: ")[2])[-1].partition("=")
    site.api.patch(POLICIES, "", "default", {"metadata": {"annotations": {name: value}}})
    site.wait(1)
    assert alarms(site) == []
    site.api.patch(POLICIES, "", "default", {"metadata": {"annotations": {name: None}}})
    site.restart()
    site.wait(5)
    assert (alarms(site), site.condition("Kept")["status"]) == ([], "True")


@pytest.mark.parametrize("loss", [delete, delete_while_down])
@pytest.mark.parametrize(("exclude", "expected"), [(None, ["cluster.gone"]), ("true", [])])
def test_a_cluster_that_has_lost_its_annotation_is_missed_unless_it_was_excluded(
    loss: Callable[[FastOperator], None], exclude: str | None, expected: list[str]
) -> None:
    site = protected()
    site.annotate(policy=None)
    site.wait(1)
    site.annotate(exclude=exclude)
    site.wait(1)

    loss(site)
    site.wait(3)

    assert alarms(site) == expected


def test_without_a_known_backup_the_report_says_where_to_look() -> None:
    site = FastOperator(backupSchedule="0 2 * * *", fate=lambda _kind, _job: Fate(status=ExitCode.FAILED))
    site.wait(10)

    delete(site)
    site.wait(3)

    (reason,) = site.status().reasons
    assert ("older ones may exist" in reason.message, reason.next) == (True, f"hasteward get backups {FLAGS}")


def test_the_report_ends_when_the_cluster_is_back() -> None:
    site = protected()
    delete(site)
    site.wait(3)

    site.cluster(CLUSTER.name, policy="default")
    site.wait(5)

    assert "cluster.gone" not in alarms(site)
    assert site.api.get(POLICIES, "", "default")["status"]["missing"] == []


@pytest.mark.parametrize("reported_for", [0, 3])
@pytest.mark.parametrize(("minutes", "expected"), [(1, ["cluster.gone"]), (61, [])])
def test_a_loss_outlives_the_replacement_of_its_policy_but_not_its_deletion(
    reported_for: int, minutes: int, expected: list[str]
) -> None:
    site = protected()
    delete(site)
    site.wait(reported_for)
    site.api.remove(POLICIES, "", "default")
    site.wait(minutes)

    site.policy(backupSchedule="0 2 * * *")
    site.wait(3)

    assert alarms(site) == expected
    assert all(BACKUP in reason.message for reason in site.status().reasons)


@pytest.mark.parametrize("minutes_apart", [0, 5])
def test_a_cluster_that_goes_with_its_policy_is_reported_for_an_hour(
    tmp_path: Path, mailbox: Mailbox, minutes_apart: int
) -> None:
    (tmp_path / "default.notify").write_text(mailbox.url)
    site = protected(notify=tmp_path)
    site.api.remove(POLICIES, "", "default")
    site.wait(minutes_apart)
    delete(site)

    site.wait(4)
    (labels,) = site.metric("needs_attention")
    site.wait(60)

    assert ('code="cluster.gone"' in labels, site.metric("needs_attention")) == (True, {})
    last_mail = " ".join(mailbox.received[-1][1].split())
    assert f"{BACKUP}; BackupPolicy default was deleted too" in last_mail


def test_a_cluster_that_was_back_and_excluded_while_its_policy_was_replaced_may_go() -> None:
    site = protected()
    delete(site)
    site.wait(3)
    site.api.remove(POLICIES, "", "default")
    site.wait(1)
    site.cluster(CLUSTER.name, exclude="true")
    site.wait(1)
    delete(site)

    site.policy(backupSchedule="0 2 * * *")
    site.wait(3)

    assert alarms(site) == []


@pytest.mark.parametrize("annotations", [{"exclude": "true"}, {"mode": "disabled"}])
@pytest.mark.parametrize("loss", [delete, delete_while_down])
def test_a_cluster_whose_protection_was_ended_on_purpose_may_go(
    annotations: dict[str, str], loss: Callable[[FastOperator], None]
) -> None:
    site = protected()
    site.annotate(**annotations)
    site.wait(1)

    loss(site)
    site.wait(10)

    assert (alarms(site), site.events()) == ([], [])


@pytest.mark.parametrize(
    ("error", "minutes", "restarts"),
    [
        (ApiUnavailable("timeout"), 10, False),
        (ApiUnavailable("timeout"), 0, True),
        (ApiNotFound("no such kind"), 1, False),
        (ApiForbidden("not allowed"), 1, False),
    ],
)
def test_a_passing_failure_of_the_api_loses_no_cluster(
    error: HastewardError, minutes: int, restarts: bool
) -> None:
    site = protected()
    fail_listing(site, error)
    if restarts:
        site.restart()
    site.wait(minutes)

    site.errors.clear()
    site.annotate(touched="again")
    site.wait(5)

    assert (alarms(site), site.events()) == ([], [])


@pytest.mark.parametrize("restarts", [False, True])
def test_a_cluster_that_the_operator_may_no_longer_list_is_reported_but_not_called_gone(
    restarts: bool,
) -> None:
    site = protected()
    fail_listing(site, ApiForbidden("not allowed"))
    if restarts:
        site.restart()

    site.wait(4)

    assert alarms(site) == ["cluster.unseen", "status.unlisted"]
    assert [BACKUP in text for text in site.events("ProtectionLost")] == [True]
