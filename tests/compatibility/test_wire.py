"""A workstation and a claim's Job understand each other if one of them is of 4866807c or a later release.

`wire.json` has a release's messages, events, errors, requests on a repository, and all that they hold.
"""

from __future__ import annotations

import importlib
import json
import re
from collections.abc import Iterator
from pathlib import Path
from pkgutil import resolve_name
from typing import Any, get_args

import pytest
from office import PASSWORD, Office

from hasteward.app.clusters import Search
from hasteward.app.execution import Execution
from hasteward.app.world import World
from hasteward.deprecated import released_name
from hasteward.domain.backups.retention_policy import ConfiguredRetention, Policy
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import DependencyError, HastewardError
from hasteward.domain.events import Event
from hasteward.domain.snapshots.selection import Selection
from hasteward.ports.context import RestoreOptions
from hasteward.ports.request import Access, ClusterRequest, Confirmation, PasswordText, RepositoryRequest
from hasteward_commands.backup.request import BackupRequest
from hasteward_commands.prune.request import PruneRequest
from hasteward_commands.prune.retention_sources import ByHand
from hasteward_commands.restore.request import RestoreRequest
from hasteward_operator.claims.codec import decoded, encoded
from hasteward_operator.claims.follower import Follower, for_an_older_job
from hasteward_operator.claims.wire_names import CLASS_PATHS, class_named, wire_name

from tests.compatibility.wire_fields import ALWAYS_SENT, REQUIRED, fields_of

ROOT = Path(__file__).parents[2]
RECORDS: dict[str, dict[str, dict[str, str]]] = {
    release: json.loads((Path(__file__).parent / release / "wire.json").read_text())
    for release in ("4866807c", "985aa077", "a798272d", "9a6f843c")
}
#: the classes that every release knows
RELEASED = RECORDS["4866807c"]
#: each class with the fields of the first release that had it
FIRST_RELEASED = RECORDS["9a6f843c"] | RECORDS["a798272d"] | RECORDS["985aa077"] | RELEASED
#: An old Job refuses a request in which a new field is set, and an old workstation drops it from an event.
#: Each is here with the reason why the commands of that release work nevertheless.
ADDED = {
    "BackupGap.last_without_paths": "only in results",
    "BackupGap.losses": "only in results",
    "BackupGap.more_losses": "only in results",
    "BackupRequest.accepted": "sent as a ContinuedBackup",
    "BackupRequest.baseline": "sent as a ContinuedBackup",
    "BackupRequest.configuration": "sent as a ContinuedBackup",
    "BackupRequest.lost_at": "only with --lost-at",
    "BackupRequest.may_shrink": "sent as a ContinuedBackup",
    "BackupRequest.reason": "set in the Job",
    "ByHand.after_loss_given": "only with --keep-after-loss",
    "ByHand.logs_given": "only with --keep-logs",
    "ClusterRequest.own_paths": "only with --via, which never goes to a Job",
    "ClusterRequest.selection": "for_an_older_job removes it",
    "ClusterRequest.selects_member": "only with --selector or --primary-only",
    "ContinuedBackup.lost_at": "only with --lost-at",
    "ContinuedBackup.may_shrink": "only with --may-shrink",
    "ContinuedBackup.reason": "set in the Job",
    "HostRef.holder": "only with --via, which never goes to a Job",
    "LogsRequest.lost_at": "only with --lost-at",
    "PhaseStarted.routine": "only in replies, where an older release drops it",
    "Plan.after": "the token of the result is made in the Job",
    "Plan.alternatives": "becomes notes before the plan is shown",
    "Plan.verb": "only wording",
    "Policy.after_loss": "only with --keep-after-loss",
    "Policy.logs": "only with --keep-logs",
    "PruneRequest.by_hand": "with_one_policy replaces it",
    "PruneRequest.is_assumed": "only without --backups-path, which that release required",
    "PruneRequest.rebuild_index": "only with --rebuild-index",
    "RecoveryTarget.latest": "only with --at latest",
    "RepositoryRequest.expected_ids": "only if the operator, whose image the Job has, has recorded an id",
    "RepositoryRequest.needed": "only with --manifest",
    "RepositoryRequest.retry_lock": "only with --retry-lock",
    "RestoreOptions.force_is_inherited": "for_an_older_job removes it",
    "RestoreOptions.owner": "only with --owner",
    "RestoreOptions.replace_table": "only with --replace-table",
    "RestoreOptions.skip_broken": "only with --skip-broken",
    "Snapshot.is_rejected": "only in results",
    "SnapshotFilter.required": "set in the Job",
    "SnapshotFilter.table": "set in the Job",
    "SnapshotTags.boot": "only in results",
    "SnapshotTags.branch": "only in results",
    "SnapshotTags.details": "only in results",
    "SnapshotTags.history": "only in results",
    "SnapshotTags.logs": "only in results",
    "SnapshotTags.pin": "only in results",
    "SnapshotTags.restored": "only in results",
    "StepDone.routine": "only in replies, where an older release drops it",
    "StepDone.waiting": "only in replies, where an older release drops it",
}


def test_classes_are_sent_under_their_released_names() -> None:
    # Classes that are newer than a798272d have had a fixed name from the start.
    by_import_path = list(RECORDS["a798272d"] | RECORDS["985aa077"] | RELEASED)

    assert [released_name(resolve_name(name)) for name in by_import_path] == by_import_path
    assert [wire_name(resolve_name(name)) for name in FIRST_RELEASED] == list(FIRST_RELEASED)


def test_every_released_type_of_core_has_a_fixed_name() -> None:
    of_core = {name for name in FIRST_RELEASED if name.startswith("hasteward.")}

    assert of_core - CLASS_PATHS.keys() == set()


def test_each_fixed_name_leads_straight_to_its_class_and_back() -> None:
    for name, path in CLASS_PATHS.items():
        cls = class_named(name, may_import_plugins=False)

        assert f"{cls.__module__}:{cls.__qualname__}" == path
        assert wire_name(cls) == name


@pytest.mark.parametrize("release", RECORDS)
def test_fields_keep_their_defaults_and_new_ones_can_be_left_out(release: str) -> None:
    for name, released in RECORDS[release].items():
        now = fields_of(resolve_name(name))
        needed = {key: now[key] for key in now if key in released or now[key] in {REQUIRED, ALWAYS_SENT}}

        assert needed == released, name


def test_each_new_field_of_a_request_or_event_was_considered() -> None:
    added = {
        f"{name.partition(':')[2]}.{field}"
        for name, released in FIRST_RELEASED.items()
        for field in fields_of(resolve_name(name)).keys() - released.keys()
        if not name.endswith("Data")
    }

    assert added == set(ADDED)


def test_there_is_no_new_event() -> None:
    assert set(map(released_name, get_args(Event))) <= set(RELEASED)


def subclasses(base: type[HastewardError]) -> Iterator[type[HastewardError]]:
    yield base
    for kind in base.__subclasses__():
        yield from subclasses(kind)


def our_errors() -> list[type[HastewardError]]:
    """Those of core and of the engines."""
    defines = re.compile(
        rf"^class \w+\(({'|'.join(kind.__name__ for kind in subclasses(HastewardError))})\b", re.MULTILINE
    )
    modules = {
        importlib.import_module(
            ".".join(file.relative_to(source).with_suffix("").parts).removesuffix(".__init__")
        ).__name__
        for source in (ROOT / "core/src", *ROOT.glob("plugins/*/src"), *ROOT.glob("engines/*/src"))
        for file in source.rglob("*.py")
        if defines.search(file.read_text())
    }
    return [kind for kind in subclasses(HastewardError) if kind.__module__ in modules]


def test_every_error_goes_as_a_released_class_with_its_own_code_and_status() -> None:
    for kind in our_errors():
        error = kind.__new__(kind)
        HastewardError.__init__(error, "no")

        line = encoded(error)

        assert json.loads(line)[0] in RELEASED
        assert (decoded(line).code, decoded(line).exit_code) == (kind.code, kind.exit_code)


@pytest.mark.servers
def test_an_old_job_is_told_to_keep_what_is_configured_for_any_cluster_of_the_prune(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The user's own state would remember this path's repository from an earlier test run.
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    office = Office(tmp_path)
    office.configured(f"{office.directory('shop')}{office.directory('wiki')}[jobs.backup]\n")
    assert office("run", "backup").returncode == 0
    kept = {"shop": Policy(last=50, daily=90), "wiki": Policy(yearly=5), "elsewhere": Policy(daily=999)}
    jobs = tuple(
        ConfiguredRetention(f"job {name}", policy, (ClusterRef("standalone", "office", name),))
        for name, policy in kept.items()
    )
    by_hand = ByHand(("daily", "yearly"), jobs, Search(Access(tmp_path / "no kubeconfig"), "", {}), 60)
    store = RepositoryRequest(str(tmp_path / "store"), PasswordText(PASSWORD))
    run = Execution("prune", World(), Confirmation())

    sent = for_an_older_job(run, PruneRequest(store, Policy(last=2), by_hand=by_hand))
    run.release()

    assert sent == PruneRequest(store, Policy(last=2, daily=90, yearly=5))
    assert "job shop and job wiki" in str(run.recorder.warnings)


@pytest.mark.parametrize("selection", [Selection(), Selection(("shop",))])
def test_an_old_job_gets_a_restore_without_the_selection_of_its_cluster(selection: Selection) -> None:
    cluster = ClusterRef("cnpg", "db", "pg")
    near = RepositoryRequest("/on/a/claim", PasswordText("canary"), name="kubernetes:near", claim="near")
    run = Execution("restore", World(), Confirmation())

    sent = for_an_older_job(run, RestoreRequest(ClusterRequest(cluster, selection=selection), near))

    name, fields = json.loads(encoded(sent.cluster))
    assert fields.keys() <= RELEASED[name].keys()
    assert for_an_older_job(run, sent) is None


@pytest.mark.parametrize(
    ("given", "release"),
    [
        ({}, "4866807c"),
        ({"baseline": "b", "accepted": ("g",)}, "985aa077"),
        ({"may_shrink": ("q",)}, "a798272d"),
    ],
)
def test_a_backup_reaches_the_first_job_that_knew_its_fields(given: dict[str, Any], release: str) -> None:
    near = RepositoryRequest("/on/a/claim", PasswordText("canary"), name="kubernetes:near", claim="near")
    request = BackupRequest(ClusterRequest(ClusterRef("cnpg", "db", "pg")), near, **given)
    follower = Follower(Execution("backup", World(), Confirmation()), (near,))

    line = encoded(request, follower._for_the_job)

    name, fields = json.loads(line)
    assert given.keys() <= fields.keys() <= RECORDS[release][name].keys()
    assert isinstance(decoded(line, request=True), BackupRequest)


def test_an_old_job_gets_a_force_from_the_environment() -> None:
    near = RepositoryRequest("/on/a/claim", PasswordText("canary"), name="kubernetes:near", claim="near")
    options = RestoreOptions(force=True, force_is_inherited=True)
    request = RestoreRequest(ClusterRequest(ClusterRef("cnpg", "db", "pg")), near, options=options)

    sent = for_an_older_job(Execution("restore", World(), Confirmation()), request)

    assert json.loads(encoded(sent.options))[1] == {"force": True}


def test_the_token_that_an_old_job_gives_to_every_prune_confirms_none() -> None:
    near = RepositoryRequest("/on/a/claim", PasswordText("canary"), name="kubernetes:near", claim="near")
    run = Execution("prune", World(), Confirmation(token="a71f44309669689d"))

    with pytest.raises(DependencyError, match="would confirm any prune"):
        run.perform(PruneRequest(near))


@pytest.mark.parametrize(("selector", "is_readable"), [("app=spilo", False), ("", True)])
def test_an_old_job_cannot_read_a_request_whose_selector_it_ignores(selector: str, is_readable: bool) -> None:
    cluster = ClusterRequest(ClusterRef("standalone", "db", "pg"), options={"selector": selector})
    near = RepositoryRequest("/on/a/claim", PasswordText("canary"), name="kubernetes:near", claim="near")
    follower = Follower(Execution("restore", World(), Confirmation()), (near,))

    line = encoded(cluster, follower._for_the_job)

    name, fields = json.loads(line)
    assert (fields.keys() <= RECORDS["985aa077"][name].keys()) == is_readable
    assert decoded(line, request=True) == cluster
