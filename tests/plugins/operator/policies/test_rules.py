"""The effective policy from a BackupPolicy and a database's annotations."""

from __future__ import annotations

from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hasteward.domain.backups.retention_policy import Policy as Retention
from hasteward.domain.snapshots.selection import Selection
from hasteward_monitoring.scheduling.promise import Promise, TaskKind
from hasteward_monitoring.scheduling.schedule import Schedule
from hasteward_operator.policies.rules import (
    PREFIX,
    SETTINGS,
    ClusterPolicy,
    Maintenance,
    Method,
    Mode,
    PolicyGap,
    PolicySpec,
    belongs_to,
    cluster_policy,
    is_uncovered,
    lost_policy,
)
from hasteward_operator.policies.scheduled_tasks import promises

WHO = "cnpg/shop/pg"
SPEC = PolicySpec(
    backup_schedule="0 2 * * *",
    triage_schedule="*/15 * * * *",
    verify_schedule="0 4 * * 0",
    check_schedule="0 6 * * 0",
    prune_schedule="0 5 * * *",
    mode=Mode.REPAIR,
    repositories=("local",),
    copy_to=("offsite",),
    keep_last=3,
)
UPKEEP = (
    Maintenance("local", Schedule("0 6 * * 0"), Schedule("0 5 * * *")),
    Maintenance("offsite", Schedule("0 6 * * 0"), Schedule("0 5 * * *")),
)
PLAIN = ClusterPolicy(
    policy="default",
    mode=Mode.REPAIR,
    backup=Schedule("0 2 * * *"),
    triage=Schedule("*/15 * * * *"),
    verify=Schedule("0 4 * * 0"),
    verify_namespace="hasteward-drills",
    repositories=("local",),
    copy_to=("offsite",),
    upkeep=UPKEEP,
    retention=Retention(last=3),
)


def read(spec: PolicySpec | None = SPEC, **annotations: str) -> ClusterPolicy | None:
    """The effective policy from `default` and the annotations, whose names use ``_`` for ``-``."""
    named = {"policy": "default"} | {name.replace("_", "-"): value for name, value in annotations.items()}
    given = {PREFIX + name: value for name, value in named.items()}
    return cluster_policy({} if spec is None else {"default": spec}, given, WHO)


def told(found: ClusterPolicy | None) -> tuple[str, ...]:
    assert found is not None
    return tuple(text.replace(PREFIX, "") for text in found.problems)


def test_without_annotations_it_is_what_the_policy_says() -> None:
    assert read() == PLAIN


def test_a_policy_that_says_nothing_asks_for_nothing() -> None:
    assert read(PolicySpec()) == ClusterPolicy("default", verify_namespace="hasteward-drills")


@pytest.mark.parametrize(
    "annotations", [{"policy": ""}, {"policy": "  "}, {"exclude": "true"}, {"exclude": " Yes"}]
)
def test_a_cluster_without_a_policy_and_one_that_is_excluded_are_left_alone(
    annotations: dict[str, str],
) -> None:
    assert read(**annotations) is None


def test_each_annotation_replaces_what_the_policy_says() -> None:
    found = read(
        policy=" Default ",
        mode=" Triage",
        suspend="on",
        exclude="false",
        backup_schedule="0 3 * * *",
        triage_schedule="@hourly",
        verify_schedule="@monthly",
        repositories=" NAS, offsite ,nas",
        retention_keep_last="1",
        retention_keep_daily=" 2 ",
        retention_keep_weekly="0",
        retention_keep_monthly="4",
        retention_keep_yearly="5",
        heal_timeout="1200",
        delete_timeout="60",
    )

    assert found == ClusterPolicy(
        policy="default",
        mode=Mode.TRIAGE,
        suspended=True,
        backup=Schedule("0 3 * * *"),
        triage=Schedule("0 * * * *"),
        verify=Schedule("0 0 1 * *"),
        verify_namespace="hasteward-drills",
        repositories=("nas", "offsite"),
        upkeep=(replace(UPKEEP[0], repository="nas"), UPKEEP[1]),
        retention=Retention(1, 2, 0, 4, 5),
        heal_seconds=1200,
        delete_seconds=60,
    )


def test_all_that_a_policy_says_is_taken_over() -> None:
    spec = replace(
        SPEC,
        suspend=True,
        method=Method.BOTH,
        time_zone="europe/berlin",
        keep_within="1y",
        verify_namespace="drill",
        verify_pull_secrets=("registry",),
        heal_timeout=1,
        delete_timeout=2,
        check_schedule="",
        prune_schedule=" Never",
    )

    berlin = {"zone": "Europe/Berlin"}
    assert read(spec, suspend="false") == replace(
        PLAIN,
        suspended=True,
        method=Method.BOTH,
        backup=Schedule("0 2 * * *", **berlin),
        triage=Schedule("*/15 * * * *", **berlin),
        verify=Schedule("0 4 * * 0", **berlin),
        verify_namespace="drill",
        verify_pull_secrets=("registry",),
        time_zone="Europe/Berlin",
        upkeep=(Maintenance("local"), Maintenance("offsite")),
        retention=Retention(last=3, within="1y"),
        heal_seconds=1,
        delete_seconds=2,
    )


def test_never_is_a_valid_schedule() -> None:
    assert read(verify_schedule="Never", backup_schedule="never") == replace(PLAIN, verify=None, backup=None)


def test_spread_schedules_differ_by_cluster_task_and_repository() -> None:
    spread = PolicySpec(
        backup_schedule="H H * * *",
        triage_schedule="H H * * *",
        verify_schedule="H H * * *",
        check_schedule="H H * * *",
        repositories=("local", "nas"),
    )
    one, other = (cluster_policy({"a": spread}, {PREFIX + "policy": "a"}, who) for who in ("pg-1", "pg-2"))

    assert one is not None
    assert other is not None
    own = {one.backup, one.triage, one.verify, other.backup, other.triage, other.verify}
    shared = {schedule for each in one.upkeep for schedule in (each.check, each.prune)}
    assert (len(own), len(shared), len(own | shared)) == (6, 4, 10)
    assert one.upkeep == other.upkeep


SIX = 'is not a schedule: it needs 5 fields, not 6; there are no seconds; write "0 3 * * *"'
DISABLED = "automatic repairs are disabled until it is corrected"
NO_LIST = "is not a list of BackupRepositories; those of the policy are also used"


@pytest.mark.parametrize(
    ("annotations", "changed", "problem"),
    [
        (
            {"mode": "repiar"},
            {"mode": Mode.TRIAGE},
            f"annotation mode: 'repiar' is not one of triage, repair, disabled; {DISABLED}",
        ),
        (
            {"suspend": "yess"},
            {"mode": Mode.TRIAGE},
            f"annotation suspend: 'yess' is neither true nor false; {DISABLED}",
        ),
        (
            {"exclude": "ture", "mode": "repair"},
            {"mode": Mode.TRIAGE},
            f"annotation exclude: 'ture' is neither true nor false; {DISABLED}",
        ),
        (
            {"exlude": "true"},
            {"mode": Mode.TRIAGE},
            "unknown annotation exlude; did you mean exclude?",
        ),
        (
            {"backup_schedule": "0 0 3 * * *"},
            {},
            f"annotation backup-schedule: '0 0 3 * * *' {SIX}",
        ),
        (
            {"repositories": "nas, /backups"},
            {"repositories": ("nas", "local"), "upkeep": (replace(UPKEEP[0], repository="nas"), *UPKEEP)},
            f"annotation repositories: 'nas, /backups' {NO_LIST}",
        ),
        ({"retention_keep_last": "-1"}, {}, "annotation retention-keep-last: '-1' is not a number"),
        ({"heal_timeout": "10m"}, {}, "annotation heal-timeout: '10m' is not a number"),
        ({"delete_timeout": "0"}, {}, "annotation delete-timeout: '0' is too short"),
    ],
)
def test_an_invalid_value_is_reported_and_a_safe_one_is_used(
    annotations: dict[str, str], changed: dict[str, object], problem: str
) -> None:
    found = read(**annotations)

    assert told(found) == (problem,)
    assert found == replace(PLAIN, problems=found.problems, **changed)


def test_a_number_that_is_not_understood_keeps_the_others_from_being_smaller_than_the_policy() -> None:
    found = read(retention_keep_last="1", retention_keep_daily="9O", retention_keep_weekly="99")

    assert told(found) == ("annotation retention-keep-daily: '9O' is not a number",)
    assert found is not None
    assert found.retention == Retention(last=3, daily=30, weekly=99)


def test_annotations_that_keep_nothing_are_not_followed() -> None:
    found = read(**{f"retention_keep_{count}": "0" for count in ("last", "daily", "weekly", "monthly")})

    assert told(found) == ("retention: the retention policy keeps nothing: every value is 0",)
    assert found is not None
    assert found.retention == Retention(last=3)


def test_nothing_is_removed_under_a_policy_whose_retention_is_not_understood() -> None:
    found = read(replace(SPEC, keep_within="a while"))

    assert told(found) == ("retention: 'a while' is not a duration",)
    assert found is not None
    assert (found.retention, found.gaps) == (None, (PolicyGap("policy.retention", found.problems[0]),))


def test_schedules_of_a_policy_that_are_not_understood_are_replaced_by_usual_ones() -> None:
    broken = dict.fromkeys(
        ("backup_schedule", "triage_schedule", "verify_schedule", "check_schedule", "prune_schedule"), "daily"
    )
    found = read(replace(SPEC, time_zone="Berlin", **broken))

    why = (
        "'daily' is not a schedule: it needs 5 fields, not 1;"
        ' write minute, hour, day of the month, month and day of the week, as in "0 2 * * *"'
    )
    assert told(found) == (
        "BackupPolicy default: spec.timeZone: 'Berlin' is not a time zone; Etc/UTC is used",
        f"BackupPolicy default: spec.backupSchedule: {why}",
        f"BackupPolicy default: spec.triageSchedule: {why}",
        f"BackupPolicy default: spec.verifySchedule: {why}",
        f"BackupPolicy default: spec.checkSchedule: {why}",
        f"BackupPolicy default: spec.pruneSchedule: {why}",
    )
    assert found == replace(
        PLAIN,
        backup=Schedule.parse("H H * * *", name=f"{WHO} backup"),
        triage=Schedule.parse("H/15 * * * *", name=f"{WHO} triage"),
        verify=None,
        upkeep=(Maintenance("local"), Maintenance("offsite")),
        problems=found.problems,
        gaps=tuple(PolicyGap("policy.schedule", text) for text in found.problems[3:]),
    )


def test_under_a_policy_that_does_not_exist_only_the_annotations_count() -> None:
    found = read(None, mode="repair", backup_schedule="0 3 * * *", repositories="nas")

    assert told(found) == (
        "annotation policy: 'default' is not an existing BackupPolicy; only the other annotations apply",
    )
    assert found == ClusterPolicy(
        "default",
        backup=Schedule("0 3 * * *"),
        repositories=("nas",),
        upkeep=(Maintenance("nas"),),
        verify_namespace="hasteward-drills",
        retention=None,
        problems=found.problems,
        gaps=(PolicyGap("policy.gone", "there is no valid BackupPolicy default"),),
    )


def test_a_policy_without_a_repository_is_told() -> None:
    alone = replace(SPEC, repositories=())
    nothing = "BackupPolicy default: no repository is set, so no backups are made"

    assert told(found := read(alone)) == (nothing,)
    assert found is not None
    assert found.gaps == (PolicyGap("policy.no_repository", nothing),)
    assert told(read(replace(alone, method=Method.NATIVE))) == ()
    assert told(read(replace(alone, backup_schedule=""))) == ()


def test_foreign_and_operator_annotations_are_not_reported_as_misspelt() -> None:
    written = (
        *("managed", "managed-since", "last-backup", "last-backup-duration", "last-triage", "last-verify"),
        *("last-triage-result", "last-repair", "next-backup"),
        *(
            "last-triage-reason",
            "last-triage-report",
            "backup-days",
            "interrupted-repair",
            "abandoned-scratch",
        ),
    )
    annotations = {PREFIX + name: "x" for name in written} | {"exlude": "x", f"{PREFIX}policy": "default"}

    assert cluster_policy({"default": SPEC}, annotations, WHO) == PLAIN


def test_nothing_is_done_where_it_is_suspended_or_disabled() -> None:
    suspended, disabled = read(suspend="true"), read(mode="disabled")

    assert [one and one.active for one in (read(), suspended, disabled)] == [True, False, False]


texts = st.text(max_size=12) | st.sampled_from(
    (
        "",
        "true",
        "false",
        "repair",
        "disabled",
        "0",
        "7",
        "-1",
        "@daily",
        "0 3 * * *",
        "a,b",
        "never",
        "9" * 5000,
    )
)


@settings(max_examples=100, deadline=None, derandomize=True)
@given(st.dictionaries(st.sampled_from(SETTINGS), texts), st.sampled_from((*Mode,)))
def test_arbitrary_input_never_raises_and_never_gives_an_unsafe_policy(
    values: dict[str, str], mode: Mode
) -> None:
    spec = replace(SPEC, mode=mode)
    annotations = {PREFIX + name: value for name, value in values.items()} | {PREFIX + "policy": "default"}

    found = cluster_policy({"default": spec}, annotations, WHO)

    wish = values.get("mode", "").strip().lower() or mode
    if found is None:
        assert values["exclude"].strip().lower() == "true"
        return
    assert found.mode is not Mode.REPAIR or wish == "repair"
    assert found.backup is not None or values["backup-schedule"] == "never"
    assert found.repositories
    counts = [
        values.get(f"retention-keep-{count}", "").strip()
        for count in ("last", "daily", "weekly", "monthly", "yearly")
    ]
    if any(count and count not in {"0", "7"} for count in counts):
        kept = found.retention
        assert kept is not None
        assert min(kept.last - 3, kept.daily - 30, kept.weekly - 12, kept.monthly - 24) >= 0


def test_a_cluster_whose_policy_annotation_is_gone_keeps_all_backups_and_has_a_gap() -> None:
    text = (
        f"the annotation {PREFIX}policy is gone, so nothing is backed up. Set it again where the object is"
        f" declared, for example in Git; if this was intended, set {PREFIX}exclude=true"
    )
    lost = ClusterPolicy("", retention=None, gaps=(PolicyGap("policy.annotation_gone", text),))

    assert lost_policy({}) == lost
    assert lost_policy({f"{PREFIX}suspend": "true"}) == replace(lost, suspended=True)
    assert lost_policy({f"{PREFIX}mode": "disabled"}) == replace(lost, mode=Mode.DISABLED)
    assert lost_policy({f"{PREFIX}exclude": "true"}) is None


@pytest.mark.parametrize(
    ("annotations", "uncovered"),
    [
        ({}, True),
        ({"exclude": "false"}, True),
        ({"exclude": "true"}, False),
        ({"policy": "daily"}, False),
        ({"managed": "true"}, False),
    ],
)
def test_a_cluster_is_uncovered_if_nobody_has_decided_about_it(
    annotations: dict[str, str], uncovered: bool
) -> None:
    assert is_uncovered({PREFIX + name: text for name, text in annotations.items()}) is uncovered


def test_an_annotation_accepts_gaps_also_after_the_policy_is_lost() -> None:
    lost = lost_policy({f"{PREFIX}accept-gaps": "0123abcd"})

    assert read(accept_gaps="0123abcd, 4567cdef,") == replace(PLAIN, accepted=("0123abcd", "4567cdef"))
    assert lost is not None
    assert lost.accepted == ("0123abcd",)


def test_annotations_silence_parts_and_set_the_period_after_a_loss() -> None:
    assert read(may_shrink="test_*, my cache") == replace(PLAIN, may_shrink=("test_*", "my cache"))
    assert read(retention_keep_logs="3").retention == replace(PLAIN.retention, logs=3)
    assert read(retention_keep_after_loss="0").retention == replace(PLAIN.retention, after_loss=0)


def test_a_word_that_is_no_id_of_a_gap_is_reported() -> None:
    assert told(read(accept_gaps="all")) == (
        "annotation accept-gaps: 'all' is not a list of the ids of gaps; `hasteward get status` prints them",
    )


def test_annotations_select_databases_and_rows() -> None:
    names = {"databases": "Shop, my wiki,\nShop,", "exclude-table-data": "audit_*", "policy": "daily"}

    found = cluster_policy({"daily": SPEC}, {PREFIX + name: text for name, text in names.items()}, WHO)

    assert found is not None
    assert (found.selection, found.problems) == (Selection(("Shop", "my wiki"), (), ("audit_*",)), ())


def test_a_selection_that_contradicts_itself_backs_up_everything() -> None:
    names = {"databases": "shop", "exclude-databases": "shop", "policy": "daily"}

    found = cluster_policy({"daily": SPEC}, {PREFIX + name: text for name, text in names.items()}, WHO)

    assert found is not None
    assert not found.selection
    assert found.problems == (
        f"annotation {PREFIX}exclude-databases: 'shop' names a selected database; everything is backed up",
    )


def test_a_label_reserves_an_object_for_the_operator_of_one_namespace() -> None:
    reserved = {f"{PREFIX}operator": "shop"}

    assert [belongs_to(operator, reserved) for operator in ("shop", "other", "")] == [True, False, True]
    assert belongs_to("other", {})


def test_the_archive_is_verified_on_a_schedule_of_its_own() -> None:
    spec = replace(SPEC, native_verify_schedule="H H * * 0", time_zone="Europe/Berlin")
    policy = read(spec)

    assert policy is not None
    assert policy.native_verify == Schedule.parse("H H * * 0", "Europe/Berlin", f"{WHO} native-verify")
    assert dict(promises(policy))[Promise(TaskKind.NATIVE_VERIFY)] == policy.native_verify
    assert read(native_verify_schedule="@hourly") == replace(PLAIN, native_verify=Schedule("0 * * * *"))
    assert "spec.nativeVerifySchedule" in told(read(replace(spec, native_verify_schedule="often")))[0]
