"""DatabaseBackups and DatabaseRestores. The operator runs on a virtual clock, and the pod of each Job is the
real command line on the toy engine.
"""

from __future__ import annotations

import base64
import itertools
import json
import shlex
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from broken_index import INDEX, break_index
from fast_operator import NAMESPACE, START, FastOperator, Fate

from hasteward.app.output.document import stamp
from hasteward.app.output.summary import parse
from hasteward.app.world import World
from hasteward.cli.main import main
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode, Refused
from hasteward.domain.events import Gap
from hasteward.domain.plan import GivenUp
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.tags import selection_tag
from hasteward.ports.kubernetes import EVENTS, LEASES, NAMESPACES, SECRETS, ApiNotFound, Json, Resource
from hasteward.testing import VirtualClock
from hasteward_monitoring.scheduling.tasks import TaskKind
from hasteward_operator.objects.models import DatabaseBackupSpec, DatabaseRestoreSpec
from hasteward_operator.policies.kinds import BACKUPS, REPOSITORIES, RESTORES, status_of
from hasteward_operator.policies.rules import PREFIX
from hasteward_operator.runners.jobs import JOBS
from hasteward_testing.faults import Killed
from hasteward_testing.toy.engine import BOXES
from hasteward_testing.toy.servers import END

pytestmark = pytest.mark.no_cover

GOOD, BAD, THEIRS, LOGGED = (b"orders %d\n" % number + END for number in range(4))
#: after the commit of `LOGGED`, and before that of `BAD`
MOMENT = "2026-03-01T13:05:30+01:00"
OTHER = ClusterRef("toy", "prod", "shop")
WIKI = Selection(("wiki",))


class Site(FastOperator):
    """``db/box`` has a backup of `GOOD`, and `BAD` is live."""

    def __init__(self, summary: Path, **spec: Any) -> None:
        self.summary = summary
        self.swaps, self._where = 0, ""
        #: of each pod, the snapshots that it has asked for instead of all
        self.needed: list[tuple[str, ...]] = []
        #: called before each request and program of a Job's pod, and before each request of the operator
        self.in_pod: Callable[[], None] = lambda: None
        self.in_operator: Callable[[], None] = lambda: None
        super().__init__(**spec)
        self.servers, self.fate = self.toy.servers, self._run
        self.toy.toy.gives_up = ("database box (1 MiB)",)
        self.toy.toy.log = {START + timedelta(minutes=5): LOGGED, START + timedelta(minutes=6): BAD}
        self.api.on_call = lambda _: self._meet()
        self.servers.on_run = self._program
        secret = {"metadata": {"name": "restic", "namespace": NAMESPACE}}
        self.api.add(SECRETS, secret | {"data": {"password": base64.b64encode(b"sesame").decode()}})
        self.wait(3)
        self.servers.live = GOOD
        self.snapshot = self.done(BACKUPS, "first")["snapshot"]
        self.servers.live = BAD

    def repository(self, name: str, **restic: Any) -> None:
        """Without a claim, which the pods here could not mount."""
        super().repository(name, volumeClaim=None, **restic)

    def create(self, resource: Resource, name: str, namespace: str = "db", **spec: Any) -> None:
        meta = {"name": name, "namespace": namespace, "creationTimestamp": stamp(self.clock.now())}
        self.api.add(resource, {"metadata": meta | {"generation": 1}, "spec": {"cluster": "box"} | spec})

    def edit(self, name: str, **spec: Any) -> None:
        generation = self.api.get(RESTORES, "db", name)["metadata"]["generation"] + 1
        self.api.patch(RESTORES, "db", name, {"metadata": {"generation": generation}, "spec": spec})

    def state(self, name: str, resource: Resource = RESTORES, namespace: str = "db") -> Json:
        """The status when the operator has done what it can."""
        self.wait(4)
        status: Json = self.api.get(resource, namespace, name)["status"]
        return status

    def done(self, resource: Resource, name: str, namespace: str = "db", **spec: Any) -> Json:
        self.create(resource, name, namespace, **spec)
        return self.state(name, resource, namespace)

    def confirm(self, name: str) -> Json:
        self.edit(name, confirm=self.api.get(RESTORES, "db", name)["status"]["token"])
        return self.state(name)

    def story(self, name: str) -> list[str]:
        events = sorted(self.api.list(EVENTS, "db"), key=lambda one: int(one["metadata"]["resourceVersion"]))
        return [one["reason"] for one in events if one["involvedObject"]["name"] == name]

    def neighbour(self, **annotations: str) -> str:
        """Add ``prod/shop`` with a backup of `THEIRS`."""
        self.toy.add(OTHER)
        self.servers.files["shop-1"]["live"] = THEIRS
        self.annotate_neighbour(policy="default", **annotations)
        return str(self.done(BACKUPS, "theirs", "prod", cluster="shop")["snapshot"])

    def annotate_neighbour(self, **annotations: str | None) -> None:
        named = {PREFIX + name.replace("_", "-"): text for name, text in annotations.items()}
        self.api.patch(BOXES, "prod", "shop", {"metadata": {"annotations": named}})

    def pod(self, job: Json, later: int = 0) -> int:
        """Run a pod of the Job; returns its exit status."""
        clock = VirtualClock(self.clock.now())
        clock.sleep(later)
        world = World(
            entry_points=lambda: self.entries,
            kubernetes=lambda _: self.api,
            repository=lambda request, _: self.needed.append(request.needed) or self.toy.repository,
            server_version=lambda _: "v1.31.4",
            clock=lambda: clock,
        )
        before, self._where = self._where, "pod"
        try:
            return main(job["spec"]["template"]["spec"]["containers"][0]["args"], world)
        except Killed:
            self.in_pod = lambda: None
            return 137
        finally:
            self._where = before

    def _run(self, kind: TaskKind, job: Json) -> Fate:
        if kind is TaskKind.STATS or kind is TaskKind.COPY:
            return Fate(minutes=1)
        retried = job["spec"]["podFailurePolicy"]["rules"][1]["onExitCodes"]["values"]
        for attempt in range(job["spec"]["backoffLimit"] + 1):
            if self.pod(job, 70 * attempt) not in retried:
                break
        summary = parse(self.summary.read_text())
        assert summary is not None
        return Fate(1, summary.status, summary.error, summary.message, summary.facts, hint=summary.hint)

    def _step(self) -> None:
        before, self._where = self._where, "operator"
        try:
            super()._step()
        finally:
            self._where = before

    def _start_jobs(self) -> None:
        before, self._where = self._where, ""
        super()._start_jobs()
        self._where = before

    def _meet(self) -> None:
        {"pod": self.in_pod, "operator": self.in_operator}.get(self._where, lambda: None)()

    def _program(self, name: str) -> None:
        self._meet()
        self.swaps += name == "toyswap"


@pytest.fixture
def summary(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, clean_environment: None) -> Path:
    monkeypatch.setenv("HASTEWARD_SUMMARY", str(tmp_path / "summary"))
    return tmp_path / "summary"


@pytest.fixture
def site(summary: Path) -> Site:
    return Site(summary)


def true(status: Json) -> list[str]:
    return [one["type"] for one in status["conditions"] if one["status"] == "True"]


def reason(status: Json) -> tuple[str, str]:
    return status["phase"], status["conditions"][-1]["reason"]


# -- backups ---------------------------------------------------------------------------------------------


def test_a_backup_shows_its_snapshot_and_counts_as_the_last_one_of_its_cluster(summary: Path) -> None:
    site = Site(summary, backed_up=True, copyTo=["far"], backupSchedule="0 2 * * *")
    status = site.state("first", BACKUPS)
    annotations = site.api.get(BOXES, "db", "box")["metadata"]["annotations"]
    (stored,) = (one for one in site.toy.repository.snapshots() if one.tags.type == "backup")

    assert (status["phase"], true(status), status["repository"]) == ("Succeeded", ["Complete"], "near")
    assert (status["snapshot"], status["size"]) == (stored.id[:16], stored.size)
    assert site.story("first") == ["Queued", "Running", "Succeeded"]
    assert annotations[f"{PREFIX}last-backup"] == status["completionTime"]
    assert len(site.started(TaskKind.COPY)) == 1


def test_the_last_backups_are_on_the_cluster_and_finished_objects_are_limited(site: Site) -> None:
    site.annotate(recent_backups="[3, no")
    site.restart()
    snapshots = [site.done(BACKUPS, f"b{number:02}")["snapshot"][:8] for number in range(11)]

    recent = json.loads(
        site.api.get(BOXES, "db", "box")["metadata"]["annotations"][f"{PREFIX}recent-backups"]
    )
    assert [(one["snapshot"], one["repository"]) for one in recent] == [
        (one, "near") for one in snapshots[:5:-1]
    ]
    assert [one["metadata"]["name"] for one in site.api.list(BACKUPS, "")] == [
        f"b{n:02}" for n in range(1, 11)
    ]
    assert not [one for one in site.api.list(JOBS, NAMESPACE) if one["metadata"]["name"].startswith("backup")]


def test_a_job_lists_the_snapshots_only_if_its_backup_may_have_shrunk(site: Site) -> None:
    site.servers.live = b"row\n" * 100 + b"-- the end\n"
    size = site.done(BACKUPS, "whole")["size"]
    calls: list[str] = []
    site.toy.repository.on_call = calls.append

    assert site.done(BACKUPS, "again")["phase"] == "Succeeded"
    assert "snapshots" not in calls

    site.servers.live = b"-- the end\n"
    assert f"from the usual {size} B" in json.dumps(site.done(BACKUPS, "emptied"))


def test_a_collapse_stays_open_until_its_acceptance_reaches_the_repository(site: Site) -> None:
    site.servers.live = b"row\n" * 100 + END
    for number in range(2):
        site.done(BACKUPS, f"whole{number}")
    site.servers.live = END
    (gap,) = site.done(BACKUPS, "emptied")["gaps"]
    site.policy(backupSchedule="*/2 * * * *")
    site.wait(14)
    site.policy()
    site.restart()

    assert [later["id"] for later in site.done(BACKUPS, "later")["gaps"]] == [gap["id"]]
    assert [(row.promise, row.obstacle) for row in site.status().broken] == [("backup", "backup.shrunk")]
    command = {"args": shlex.split(site.status().reasons[0].next)[1:]}
    assert site.pod({"spec": {"template": {"spec": {"containers": [command]}}}}) == 0
    site.annotate(accept_gaps=gap["id"])
    assert site.status().reasons == ()
    assert "gaps" not in site.done(BACKUPS, "accepted")
    site.annotate(accept_gaps=None)
    assert "gaps" not in site.done(BACKUPS, "still")
    assert site.status().reasons == ()


def test_the_hint_of_a_refusal_is_in_the_status(site: Site) -> None:
    site.toy.toy.trouble = Refused("it is frozen", hint="ask the release team", code="freeze.on")

    assert site.done(BACKUPS, "frozen")["message"] == "it is frozen; hint: ask the release team"


def test_a_failed_backup_is_not_repeated_and_its_job_stays_as_long_as_its_object(site: Site) -> None:
    site.fate = lambda *_: Fate(1, ExitCode.DEPENDENCY, "store.away", "the store is away")
    status = site.done(BACKUPS, "second")
    site.restart()
    site.wait(30)

    assert (true(status), status["message"]) == (["Failed"], "the store is away")
    assert (len(site.started(TaskKind.BACKUP)), site.events("BackupOverdue")) == (2, [])
    site.api.get(JOBS, NAMESPACE, status["job"])
    site.api.remove(BACKUPS, "db", "second")
    site.wait(1)
    with pytest.raises(ApiNotFound):
        site.api.get(JOBS, NAMESPACE, status["job"])


def test_an_object_waits_for_its_cluster_its_policy_and_a_new_repository(site: Site) -> None:
    assert reason(site.done(BACKUPS, "early", "prod", cluster="shop")) == ("Pending", "NoCluster")
    site.toy.add(OTHER)
    assert reason(site.state("early", BACKUPS, "prod")) == ("Pending", "NoRepository")
    site.annotate_neighbour(policy="default", mode="disabled")
    assert reason(site.state("early", BACKUPS, "prod")) == ("Pending", "Disabled")
    site.annotate_neighbour(mode=None, suspend="true", repositories="new")
    assert site.state("early", BACKUPS, "prod")["message"] == "BackupRepository new has not been opened yet"
    site.repository("new")
    assert reason(site.state("early", BACKUPS, "prod")) == ("Succeeded", "Succeeded")


# -- restores --------------------------------------------------------------------------------------------


@pytest.mark.parametrize("damage", ["", "a pack is damaged"])
def test_a_confirmed_restore_lists_all_snapshots_only_while_damage_is_known(site: Site, damage: str) -> None:
    ids = {snapshot.tags.type: snapshot.id for snapshot in site.toy.repository.snapshots()}
    site.done(RESTORES, "back")
    site.api.patch(status_of(REPOSITORIES), "", "near", {"status": {"damage": damage}})

    assert (site.confirm("back")["phase"], site.servers.live) == ("Succeeded", GOOD)
    assert site.needed[-2:] == [(), () if damage else (ids["backup"], ids["manifest"])]


def test_a_restore_shows_its_plan_runs_by_the_printed_command_and_can_be_undone(site: Site) -> None:
    planned = site.done(RESTORES, "back")
    assert (planned["phase"], true(planned), site.servers.live) == ("AwaitingConfirmation", ["Planned"], BAD)
    assert (planned["plan"]["replaces"], planned["snapshot"]) == (["database box (1 MiB)"], site.snapshot)
    assert planned["message"].startswith("It replaces database box. Read status.plan")
    site.done(BACKUPS, "newer")

    site.edit("back", **json.loads(shlex.split(planned["message"].partition("kubectl")[2])[-1])["spec"])
    done = site.state("back")

    assert (true(done), done["restored"], site.servers.live) == (["Planned", "Complete"], ["box"], GOOD)
    assert site.story("back") == ["Planning", "AwaitingConfirmation", "Queued", "Running", "Succeeded"]
    assert site.done(RESTORES, "undo", undo=done["run"])["phase"] == "AwaitingConfirmation"
    assert (site.confirm("undo")["phase"], site.servers.live) == ("Succeeded", BAD)


def test_the_request_for_confirmation_has_the_whole_name_of_what_is_replaced(site: Site) -> None:
    site.toy.toy.gives_up = (GivenUp("database box (old)", "1 MiB"),)

    assert site.done(RESTORES, "back")["message"].startswith("It replaces database box (old). Read")


def test_it_runs_once_if_it_is_edited_or_deleted_and_applied_again(site: Site) -> None:
    site.done(RESTORES, "back")
    done = site.confirm("back")
    site.servers.live = BAD
    site.edit("back", snapshot=site.snapshot)
    site.restart()
    assert site.state("back") == done

    site.api.remove(RESTORES, "db", "back")
    again = site.done(RESTORES, "back", confirm=done["token"])

    assert (again["phase"], site.swaps, site.servers.live) == ("AwaitingConfirmation", 1, BAD)
    assert again["message"].startswith("spec.confirm is not the token of this plan.")


def test_what_replaces_nothing_runs_at_once_unless_confirm_has_another_text(site: Site) -> None:
    copy = {"databases": ["box"], "as": "copy"}

    assert site.done(RESTORES, "waits", confirm="wait", **copy)["phase"] == "AwaitingConfirmation"
    assert site.done(RESTORES, "runs", **copy)["restored"] == ["copy"]
    assert (site.toy.read("copy", ""), site.servers.live) == (GOOD, BAD)


def test_an_edit_makes_a_new_plan_and_one_that_comes_with_the_old_token_does_nothing(site: Site) -> None:
    first = site.done(RESTORES, "back")
    newer = site.done(BACKUPS, "newer")["snapshot"]
    site.edit("back", snapshot=newer)
    second = site.state("back")
    assert (second["snapshot"], second["token"] == first["token"]) == (newer, False)

    site.edit("back", snapshot=site.snapshot, confirm=second["token"])

    assert (reason(site.state("back")), site.swaps) == (("Failed", "PlanChanged"), 0)


def test_a_restore_can_say_that_the_original_is_gone(site: Site) -> None:
    site.done(RESTORES, "takeover", originalIsGone=True)

    assert site.confirm("takeover")["phase"] == "Succeeded"
    assert site.toy.toy.given[-1].original_is_gone


def test_a_bad_object_names_the_field_that_goes_on_without_it(site: Site) -> None:
    break_index(site.toy.toy)
    site.done(RESTORES, "exact")
    failed = site.confirm("exact")
    assert f"`snapshot: {site.snapshot[:8]}` and `skipBroken: true`. No live data" in failed["message"]
    assert failed["error"] == "restore.object_failed"

    site.done(RESTORES, "partial", skipBroken=True)
    partial = site.confirm("partial")

    assert (reason(partial), site.servers.live) == (("Succeeded", "ObjectsSkipped"), GOOD)
    assert partial["lacks"] == partial["skipped"] == [f"index by_name in box: {INDEX.reason}\n{INDEX.sql}"]
    assert not site.toy.toy.given[-1].force
    assert site.api.get(JOBS, NAMESPACE, partial["job"]), "its log has what the status may have shortened"


def test_a_restore_without_the_rows_of_an_unread_table_succeeds_and_names_their_restore(site: Site) -> None:
    unread = Gap("dump.unread_table", "log is torn", "box.log", missing=True, database="box")
    toy: Any = site.toy.toy
    whole = toy.dumped
    toy.dumped = lambda *arguments: replace(whole(*arguments), catalog={"databases": ["box"]})
    toy.events = (unread,)
    site.done(BACKUPS, "torn")
    toy.gives_up = ()
    site.done(RESTORES, "back")

    partial = site.confirm("back")

    assert reason(partial) == ("Succeeded", "RowsMissing")
    assert partial["message"].startswith("the backup is restored, but without the rows of box.log; hint: ")
    assert f"--snapshot {site.snapshot[:8]} --database box --table log --replace-table" in partial["message"]
    (lack,) = partial["lacks"]
    assert (partial["plan"]["lacks"], lack.startswith("the rows of box.log: ")) == ([lack], True)


def test_a_database_that_only_another_series_holds_is_lacking_in_the_plan_and_the_status(site: Site) -> None:
    listed = site.toy.repository.listed
    first = len(listed)
    site.done(BACKUPS, "of-wiki")
    for index, saved in enumerate(listed):
        tags = replace(saved.tags, databases=selection_tag(["box"]))
        if index >= first:
            tags = replace(tags, databases=selection_tag(["wiki"]), selection=selection_tag(WIKI.included))
        listed[index] = replace(saved, tags=tags)
    site.servers.live, site.toy.toy.gives_up = b"", ()

    partial = site.done(RESTORES, "back")

    assert (reason(partial), site.servers.live) == (("Succeeded", "RowsMissing"), GOOD)
    (lack,) = partial["lacks"]
    assert (partial["plan"]["lacks"], lack.startswith("the rows of database wiki: ")) == ([lack], True)
    site.servers.live = b""
    assert reason(site.done(RESTORES, "named", snapshot=site.snapshot)) == ("Succeeded", "Succeeded")


def test_a_backup_that_is_older_than_its_namespace_needs_an_administrators_consent(site: Site) -> None:
    site.wait(60)
    site.api.add(NAMESPACES, {"metadata": {"name": "db", "creationTimestamp": stamp(site.clock.now())}})

    for name, spec in {"newest": {}, "named": {"snapshot": site.snapshot}}.items():
        refused = site.done(RESTORES, name, **spec)
        assert (reason(refused), "plan" in refused) == (("Failed", "PlanFailed"), False)
        assert f"kubectl annotate namespace db {PREFIX}restore-to=db" in refused["message"]
    site.done(BACKUPS, "own")
    assert site.done(RESTORES, "of-own")["phase"] == "AwaitingConfirmation"

    site.api.patch(NAMESPACES, "", "db", {"metadata": {"annotations": {f"{PREFIX}restore-to": "db"}}})
    site.done(RESTORES, "allowed", snapshot=site.snapshot)
    assert (site.confirm("allowed")["phase"], site.servers.live) == ("Succeeded", GOOD)


def test_a_failed_plan_can_be_corrected(site: Site) -> None:
    failed = site.done(RESTORES, "back", **{"as": "copy"})
    assert (reason(failed), failed["message"]) == (
        ("Failed", "PlanFailed"),
        "--as needs exactly one --database",
    )

    site.edit("back", databases=["box"])

    assert site.state("back")["phase"] == "Succeeded"
    site.api.remove(RESTORES, "db", "back")
    assert "cannot be undone" in site.done(RESTORES, "undo", undo="0" * 16)["message"]


def test_restores_start_before_the_backups_that_have_waited_longer(summary: Path) -> None:
    site = Site(summary, limit=1)
    site.done(RESTORES, "back")
    site.kill()
    site.create(BACKUPS, "waits")
    site.wait(90)
    site.edit("back", confirm=site.api.get(RESTORES, "db", "back")["status"]["token"])
    site.restart()
    site.wait(3)

    kinds = [job["metadata"]["labels"][f"{PREFIX}kind"] for job in site.jobs]
    assert [kind for kind in kinds if kind != "stats"][-2:] == ["restore", "backup"]


def test_deleting_the_object_stops_a_restore_that_is_still_loading(site: Site) -> None:
    site.done(RESTORES, "back")
    site.servers.on_run = lambda name: site.api.remove(RESTORES, "db", "back") if name == "toyload" else None

    with pytest.raises(ApiNotFound):
        site.confirm("back")

    assert (len(site.started(TaskKind.RESTORE)), site.servers.live) == (1, BAD)


# -- points in time --------------------------------------------------------------------------------------


@pytest.mark.parametrize("spec", [{"at": MOMENT}, {"at": "2026-03-01 12:05Z"}, {"before": "2"}])
def test_a_moment_is_planned_confirmed_named_and_undone(site: Site, spec: Json) -> None:
    planned = site.done(RESTORES, "back", snapshot="latest", **spec)  # the default of the API server
    assert (planned["phase"], "snapshot" in planned, site.servers.live) == (
        "AwaitingConfirmation",
        False,
        BAD,
    )

    done = site.confirm("back")

    (stored,) = (found for found in site.toy.repository.snapshots() if found.tags.type == "recovered")
    assert (done["phase"], done["snapshot"], site.servers.live) == ("Succeeded", stored.id[:16], LOGGED)
    assert (done["lastCommit"], done["lastCommitPosition"]) == ("2026-03-01T12:05:00Z", "commit 1")
    assert done["expires"] == done["startTime"].replace("03-01", "03-08")
    assert done["message"].endswith("was restored: box; its last commit was at 2026-03-01T12:05:00Z")
    site.done(RESTORES, "undo", undo="latest")
    undone = site.confirm("undo")
    assert (undone["phase"], undone["undoneRuns"], site.servers.live) == ("Succeeded", [done["run"]], BAD)


@pytest.mark.parametrize("names_backup", [False, True])
def test_a_lost_server_gets_the_end_of_the_logs_that_its_policy_has_saved(
    summary: Path, names_backup: bool
) -> None:
    site = Site(summary, has_logs=True)
    site.policy(logsSchedule="*/5 * * * *")
    for _ in range(2):
        site.toy.logs.write()
        site.wait(6)
    saved = site.servers.live
    site.toy.logs.replace()
    site.wait(10)
    (event,) = site.events("LogsFailed")
    assert f"--at latest --snapshot {site.snapshot[:8]}" in event

    spec = {"snapshot": site.snapshot[:8]} if names_backup else {}
    planned = site.done(RESTORES, "back", at="latest", **spec)
    assert planned["plan"]["notes"][0].startswith("the saved logs end at")
    done = site.confirm("back")

    assert (done["phase"], "savedUntil" in done, site.servers.live) == ("Succeeded", True, saved)
    site.wait(12)
    assert site.status().broken == ()


def test_the_refusal_to_drop_saved_logs_names_the_fields_that_choose(summary: Path) -> None:
    site = Site(summary, has_logs=True)
    site.policy(logsSchedule="*/5 * * * *")
    site.toy.logs.write()
    site.wait(6)
    site.toy.logs.replace()
    backup = site.snapshot[:8]

    refused = site.done(RESTORES, "back")

    assert reason(refused) == ("Failed", "PlanFailed")
    assert f": a DatabaseRestore with `at: latest` and `snapshot: {backup}`" in refused["message"]
    assert f"without these commits: a DatabaseRestore with `snapshot: {backup}`" in refused["message"]
    assert "--" not in refused["message"]
    site.edit("back", snapshot=backup)
    assert site.state("back")["phase"] == "AwaitingConfirmation"


def test_a_recovered_snapshot_is_no_backup_and_not_for_another_tenant(site: Site) -> None:
    def counted() -> list[object]:
        objects = site.api.get(BOXES, "db", "box"), site.api.get(REPOSITORIES, "", "near")
        return [*objects, site.metric("backup_total"), site.metric("backup_last_success_timestamp")]

    site.neighbour()
    before = counted()
    recovered = site.done(RESTORES, "copy", at=MOMENT, databases=["box"], **{"as": "copy"})["snapshot"]

    assert (site.toy.read("copy", ""), counted()) == (LOGGED, before)
    assert site.done(RESTORES, "latest")["snapshot"] == site.snapshot
    assert site.done(RESTORES, "again", snapshot=recovered)["phase"] == "AwaitingConfirmation"
    theirs = site.done(RESTORES, "theirs", "prod", cluster="shop", snapshot=recovered)
    assert theirs["message"] == "the repository holds no such backup of the source"


@pytest.mark.parametrize(("first", "second"), [(MOMENT, "2026-03-01T12:06Z"), (MOMENT, None), (None, MOMENT)])
def test_a_token_confirms_no_other_moment(site: Site, first: str | None, second: str | None) -> None:
    site.edit("back", confirm=site.done(RESTORES, "back", at=first)["token"], at=second)

    assert (reason(site.state("back")), site.swaps) == (("Failed", "PlanChanged"), 0)


def test_a_moment_outside_the_logs_names_the_own_nearest_backup_as_a_field(site: Site) -> None:
    site.neighbour()
    site.toy.toy.log = {}

    failed = site.done(RESTORES, "back", at=stamp(site.clock.now()))

    assert reason(failed) == ("Failed", "PlanFailed")
    assert failed["message"].split("; hint: ")[1:] == [
        "choose a later one",
        f"to restore that backup: a DatabaseRestore with `snapshot: {site.snapshot[:8]}`",
    ]
    site.edit("back", at=None, snapshot=site.snapshot[:8])
    assert site.state("back")["phase"] == "AwaitingConfirmation"


def test_a_flag_in_the_hint_of_a_recovery_is_not_offered_as_a_field(site: Site) -> None:
    site.fate = lambda *_: Fate(1, ExitCode.REFUSED, "recovery.unlogged", "rows are lost", hint="add --force")

    message = site.done(RESTORES, "back", at=MOMENT)["message"]

    assert message == "rows are lost; hint: on the command line: add --force"


@pytest.mark.parametrize("purpose", ["to go back", "for the data as it was before"])
def test_another_backup_in_a_hint_is_offered_as_a_field_whatever_introduces_it(
    site: Site, purpose: str
) -> None:
    restore = "hasteward restore -c box --snapshot 1a2b3c4d"
    hint = f"{purpose}: {restore}\n{restore}"
    site.fate = lambda *_: Fate(1, ExitCode.FAILED, "restore.failed", "it has failed", hint=hint)

    message = site.done(RESTORES, "back")["message"]

    assert message == f"it has failed; hint: {purpose}: a DatabaseRestore with `snapshot: 1a2b3c4d`"


def test_an_object_that_is_deleted_while_it_recovers_replaces_nothing(site: Site) -> None:
    def delete(call: str) -> None:
        if call == "save":
            with suppress(KeyError):
                site.api.remove(RESTORES, "db", "back")

    site.done(RESTORES, "back", at=MOMENT)
    site.toy.repository.on_call = delete

    with pytest.raises(ApiNotFound):
        site.confirm("back")

    assert (json.loads(site.summary.read_text())["error"], site.servers.live) == ("object.ended", BAD)


@pytest.mark.parametrize(
    "spec",
    [
        *({"at": text} for text in ("", "14:31", "2026-03-01T12:05:00", "10 minutes ago")),
        {"before": ""},
        {"at": MOMENT, "before": "2"},
        {"at": MOMENT, "snapshot": "latest-verified"},
        {"at": MOMENT, "fromCluster": "prod/shop"},
        {"before": "2", "undo": "latest"},
    ],
    ids=str,
)
def test_an_ambiguous_moment_or_a_second_source_is_invalid(site: Site, spec: Json) -> None:
    assert reason(site.done(RESTORES, "back", **spec)) == ("Failed", "Invalid")


@pytest.mark.parametrize(
    "at", ["2026-02-30T12:00Z", "2026-03-01T12:00+99:00", "0001-01-01T00:00+01:00", "2999-01-01T00:00Z"]
)
def test_a_moment_that_never_was_fails_its_plan(site: Site, at: str) -> None:
    assert reason(site.done(RESTORES, "back", at=at)) == ("Failed", "PlanFailed")
    assert json.loads(site.summary.read_text())["exitCode"] in {ExitCode.INVALID, ExitCode.REFUSED}


def test_the_job_of_a_native_verify_recovers_without_a_repository(site: Site) -> None:
    site.policy(nativeVerifySchedule="*/5 * * * *", repositories=[])
    site.wait(5)
    site.toy.toy.log = {}
    site.wait(5)

    assert "its last commit was at 2026-03-01T12:06:00Z" in site.events("NativeVerifySucceeded")[0]
    assert [(row.about, row.code) for row in site.status().reasons] == [("native-verify", "recovery.window")]


# -- exactly once ----------------------------------------------------------------------------------------


class At:
    """Acts at the `nth` call; with `stays`, also at all later ones, as a dead process does nothing more."""

    def __init__(self, nth: int, act: Callable[[], None], *, stays: bool = False) -> None:
        self.left, self._act, self._stays = nth, act, stays

    def __call__(self) -> None:
        self.left -= 1
        if self.left == 0 or (self.left < 0 and self._stays):
            self._act()


def die() -> None:
    raise Killed


def again(site: Site) -> None:
    """The state before a restore. Making a new `Site` takes longer."""
    with suppress(KeyError):
        site.api.remove(RESTORES, "db", "back")
    # Waiting for the Lease of a killed pod takes more calls, so the nth call would be an earlier one.
    site.api.remove(LEASES, "db", "hasteward-toy-box")
    site.wait(10)
    site.servers.live, site.swaps = BAD, 0


@pytest.mark.parametrize("spec", [{}, pytest.param({"at": MOMENT}, marks=pytest.mark.long)])
def test_a_pod_that_is_killed_anywhere_swaps_at_most_once_and_the_status_is_true(
    site: Site, spec: Json
) -> None:
    site.toy.toy.log, ends = {START: GOOD}, []
    for nth in itertools.count(1):
        again(site)
        site.done(RESTORES, "back", **spec)
        site.in_pod = kill = At(nth, die, stays=True)
        status = site.confirm("back")
        if kill.left > 0:
            break
        ends.append((status["phase"], site.swaps))
        assert site.servers.live == (GOOD if site.swaps else BAD)
        assert status["phase"] == "Succeeded" or f"`undo: {status['run']}`" in status["message"]

    # repeated while it loads; never after it has taken the object, which it does right before the swap
    assert [end for end, _ in itertools.groupby(ends)] == [("Succeeded", 1), ("Failed", 0), ("Failed", 1)]


@pytest.mark.parametrize("trouble", ["killed", "two leaders"])
def test_whatever_happens_to_the_operator_at_any_request_it_runs_exactly_once(
    site: Site, trouble: str
) -> None:
    def another_leads() -> None:
        """It works while the first is stalled, which then goes on with what it had decided."""
        site.restart()
        site.wait(4)

    def settle() -> None:
        for _ in range(3):
            try:
                site.wait(1)
            except Killed:
                site.in_operator = lambda: None
                site.restart()

    for nth in itertools.count(1):
        again(site)
        site.in_operator = at = At(nth, die, stays=True) if trouble == "killed" else At(nth, another_leads)
        site.create(RESTORES, "back")
        settle()
        site.edit("back", confirm=site.api.get(RESTORES, "db", "back")["status"]["token"])
        settle()
        site.in_operator = lambda: None
        assert (site.state("back")["phase"], site.swaps, site.servers.live) == ("Succeeded", 1, GOOD), nth
        if at.left > 0:
            break
    assert nth > 20


@pytest.mark.parametrize("spec", [{}, {"at": MOMENT}])
def test_a_second_pod_of_the_same_job_does_nothing(site: Site, spec: Json) -> None:
    site.done(RESTORES, "back", **spec)
    site.confirm("back")

    assert (site.pod(site.jobs[-1]), site.swaps) == (21, 1)


# -- tenants ---------------------------------------------------------------------------------------------


def test_no_field_reaches_another_tenant(site: Site) -> None:
    snapshot = site.neighbour(repositories="far", restore_to="dbs, qa")
    theirs = dict(site.servers.files["shop-1"])
    names = ("shop", "prod", "far", "prod/shop", "toy/prod/shop", "../prod/shop", snapshot, "kubernetes:far")
    names += ("--from-cluster=prod/shop", "--namespace=prod")
    tried = [
        (resource, {field.alias: [name] if field.alias == "databases" else name})
        for resource, model in ((BACKUPS, DatabaseBackupSpec), (RESTORES, DatabaseRestoreSpec))
        for field in model.model_fields.values()
        for name in names
    ]
    tried += [(RESTORES, {"fromCluster": "db/shop", "snapshot": snapshot})]
    before = len(site.jobs)
    for number, (resource, spec) in enumerate(tried):
        status = site.done(resource, f"try-{number}", **spec)
        said = json.dumps(status)
        assert status["phase"] != "Succeeded", spec
        assert status.get("snapshot") != snapshot, spec
        assert "prod/shop" not in said or "prod/shop" in str(spec), spec
        site.api.remove(resource, "db", f"try-{number}")

    for job in site.jobs[before:]:
        arguments = job["spec"]["template"]["spec"]["containers"][0]["args"]
        if arguments[0] == "stats":
            continue
        assert {"--namespace=db", "--cluster=box"} <= set(arguments)
        assert not {"--from-cluster=prod/shop", "--backups-path=kubernetes:far"} & set(arguments)
    assert (site.servers.files["shop-1"], site.servers.live) == (theirs, BAD)


def test_a_clone_needs_the_consent_of_its_source_until_it_starts_and_no_policy_of_its_own(site: Site) -> None:
    site.neighbour(repositories="far")
    site.annotate(exclude="true")
    refused = site.done(RESTORES, "clone", fromCluster="prod/shop")
    unknown = site.done(RESTORES, "guess", fromCluster="prod/shoe")
    assert reason(refused) == ("Pending", "NoConsent")
    assert unknown["message"].replace("shoe", "shop") == refused["message"]

    site.annotate_neighbour(restore_to="qa, db")
    assert site.state("clone")["repository"] == "far"
    site.annotate_neighbour(restore_to=None)
    assert (reason(site.confirm("clone")), site.servers.live) == (("Pending", "NoConsent"), BAD)

    site.annotate_neighbour(restore_to="db")
    assert (site.state("clone")["phase"], site.servers.live) == ("Succeeded", THEIRS)
    takeover = site.done(RESTORES, "takeover", fromCluster="prod/shop", originalIsGone=True)
    assert reason(takeover) == ("Pending", "NoConsent")


MALFORMED = [
    ({"cluster": None}, "spec.cluster: Input should be a valid string"),
    ({"asSuperuser": True}, "spec.asSuperuser: Extra inputs are not permitted"),
    ({"databases": "box"}, "spec.databases: Input should be a valid tuple"),
    ({"databases": [""]}, "spec.databases.0: String should match"),
    ({"as": "a\0b"}, "spec.as: String should match"),
    ({"snapshot": "/etc/passwd"}, "spec.snapshot: String should match"),
    ({"repository": "s3:https://example.com/bucket"}, "spec.repository: String should match"),
    ({"originalIsGone": True, "databases": ["box"], "as": "old"}, "originalIsGone excludes"),
    ({"undo": "latest", "databases": ["box"]}, "undo excludes repository"),
]


def test_a_malformed_object_says_why_and_disturbs_no_other(site: Site) -> None:
    for number, (spec, _) in enumerate(MALFORMED):
        site.create(RESTORES, f"bad-{number}", **spec)
    site.create(BACKUPS, "bad")
    site.api.patch(BACKUPS, "db", "bad", {"spec": ["box"]})

    assert site.done(BACKUPS, "good")["phase"] == "Succeeded"
    assert reason(site.state("bad", BACKUPS)) == ("Failed", "Invalid")
    for number, (_, why) in enumerate(MALFORMED):
        failed = site.state(f"bad-{number}")["conditions"][-1]
        assert (failed["type"], failed["status"], failed["reason"]) == ("Failed", "True", "Invalid")
        assert why in failed["message"]
