from __future__ import annotations

from contextlib import nullcontext
from dataclasses import replace
from typing import Any

import pytest

from hasteward.domain.errors import HastewardError, PermissionDenied, Refused, RunFailed, Unproven
from hasteward.domain.events import StepDone, Warned
from hasteward.domain.plan import Plan
from hasteward.pipelines.backup.run import BackupOptions, backup
from hasteward.pipelines.restore.run import RestoreParameters, RestoreResult, restore
from hasteward.ports.context import RestoreOptions, Run
from hasteward_testing.kubernetes import Loss, StreamFault
from hasteward_testing.repository import FakeRepository

from tests.engines.vault.support.vault_kit import CLUSTER, ENGINE, TOKEN, Stage, World


@pytest.fixture
def store(stage: Stage) -> FakeRepository:
    """A repository that holds a backup of the stage."""
    found = FakeRepository()
    backup(ENGINE, stage.context, CLUSTER, found, BackupOptions())
    return found


def run(stage: Stage, store: FakeRepository, **options: Any) -> RestoreResult:
    request = RestoreParameters(options=RestoreOptions(**options))
    return restore(ENGINE, stage.context, CLUSTER, store, request)


def test_the_snapshot_is_installed_as_it_was_and_what_was_live_is_kept(
    stage: Stage, store: FakeRepository
) -> None:
    stage = stage.fresh()
    before = stage.world.snapshot

    result = run(stage, store)

    assert stage.world.installed == [(before, False)]
    assert result.outcome.restored == ("Raft entry 50",)
    assert result.outcome.kept == ("bao-0:/openbao/data/hasteward-kept-20261125T030000Z.snap",)
    assert list(stage.world.kept) == ["/openbao/data/hasteward-kept-20261125T030000Z.snap"]
    assert result.outcome.checks[-1] == "bao-0 leads, and every member that was healthy before follows it"


def test_without_keeping_nothing_is_kept_and_the_plan_says_so(stage: Stage, store: FakeRepository) -> None:
    stage = stage.fresh()

    assert run(stage, store, keep_old=False).outcome.kept == ()
    assert stage.world.kept == {}
    assert stage.approval.plans[0].gives_up == ("all data of bao-0 (up to entry 50; NOT kept)",)
    assert stage.approval.plans[0].replaced == ("all data of bao-0",), "a token must outlive the next write"


def test_two_restores_of_one_second_keep_two_files(stage: Stage, store: FakeRepository) -> None:
    stage.world.kept = dict.fromkeys(
        (f"/openbao/data/hasteward-kept-{end}" for end in ("20260101T000000Z.snap.part", "mine.snap")), b""
    )
    for digit in "ab":
        stage.context = replace(stage.context, run=Run(digit * 16, stage.context.run.started))
        run(stage, store)

    listed = sorted(
        (data.run, data.kind, data.size) for data in ENGINE.hooks.kept(context=stage.context, cluster=CLUSTER)
    )
    assert listed == [("", "leftover", 8192), ("a" * 16, "replaced", 8192), ("b" * 16, "replaced", 8192)]


@pytest.mark.parametrize(
    ("change", "code"), [({"free": 1}, "restore.space"), ({"cluster_id": "reinstalled"}, "plan.outdated")]
)
def test_the_gates_are_checked_again_after_the_question(
    stage: Stage, store: FakeRepository, change: dict[str, Any], code: str
) -> None:
    def confirm_late(_plan: Plan) -> bool:
        stage.world.servers = {
            name: replace(server, **change) for name, server in stage.world.servers.items()
        }
        return True

    stage.context = replace(stage.context, approve=confirm_late)

    with pytest.raises(Refused) as caught:
        run(stage, store, force=True)
    assert (caught.value.code, stage.world.installed, stage.world.kept) == (code, [], {})


def test_a_dry_run_shows_the_plan_and_touches_nothing(stage: Stage, store: FakeRepository) -> None:
    stage = stage.fresh()
    stage.approval.answer = False

    assert run(stage, store).dry_run
    assert (stage.world.installed, stage.world.kept, stage.api.writes) == ([], {}, [])


@pytest.mark.parametrize(("stored", "fits"), [(2**20, True), (290 * 2**20, False), (None, False)])
def test_the_data_to_keep_is_measured_without_what_else_is_on_its_file_system(
    stage: Stage, store: FakeRepository, stored: int | None, fits: bool
) -> None:
    stage.world.servers["bao-0"].free, stage.world.servers["bao-0"].stored = 300, stored
    stage = stage.fresh()

    with nullcontext() if fits else pytest.raises(Refused, match="free on its volume"):
        run(stage, store)

    assert bool(stage.world.installed) is fits


def test_another_clusters_snapshot_is_refused_with_the_difference_named(
    stage: Stage, store: FakeRepository
) -> None:
    for server in stage.world.servers.values():
        server.cluster_id = "c-2"
    stage = stage.fresh()

    with pytest.raises(Refused, match="its cluster id is c-1, that of the live cluster is c-2") as caught:
        run(stage, store)
    assert caught.value.code == "restore.other_cluster"
    assert (stage.world.installed, stage.world.kept, stage.api.writes) == ([], {}, [])

    run(stage, store, force=True)
    assert stage.approval.plans[0].notes[-2:] == (
        (
            "hasteward's token (key token of Secret hasteward-vault) and this cluster's root token will stop"
            " working; those of the backup's cluster apply"
        ),
        (
            "the members will seal themselves; you must unseal them with 3 of the unseal keys that the"
            " backup's cluster had at 2026-11-25T03:00:00+00:00"
        ),
    )
    assert [forced for _, forced in stage.world.installed] == [True]


def test_a_rotated_keyring_is_told_and_no_obstacle(stage: Stage, store: FakeRepository) -> None:
    stage.world.key_term = 4
    stage = stage.fresh()

    run(stage, store)

    assert "the keyring was rotated since: term 1 in the snapshot, 4 now" in stage.approval.plans[0].notes


@pytest.mark.parametrize(
    ("change", "options", "code"),
    [
        (lambda w: setattr(w.servers["bao-0"], "marks", ""), {}, "restore.no_leader"),
        (lambda w: setattr(w, "allowed", set()), {}, "restore.leader_unread"),
        (lambda w: setattr(w.servers["bao-0"], "free", 3), {}, "restore.space"),
        (lambda w: setattr(w, "temporary", 3), {}, "restore.temporary"),
        (lambda _: None, {"databases": ("kv",)}, "restore.databases"),
    ],
)
def test_every_gate_refuses_before_anything_is_touched(
    stage: Stage, store: FakeRepository, change: Any, options: dict[str, Any], code: str
) -> None:
    change(stage.world)
    stage = stage.fresh()

    with pytest.raises(Refused) as caught:
        run(stage, store, **options)
    assert (caught.value.code, bool(caught.value.hint)) == (code, True)
    assert (stage.world.installed, stage.world.kept, stage.api.writes) == ([], {}, [])


@pytest.mark.parametrize("loss", list(Loss))
@pytest.mark.parametrize("at", [0, 2000, 5500])
def test_a_broken_upload_leaves_the_old_data_or_the_new(
    stage: Stage, store: FakeRepository, loss: Loss, at: int
) -> None:
    stage = stage.fresh()
    stage.api.faults.append(StreamFault(loss, at, "operator raft snapshot restore"))

    with pytest.raises(HastewardError):
        run(stage, store)
    assert "_keep" in stage.world.calls, "every gate was passed"
    assert all(installed == stage.world.snapshot for installed, _ in stage.world.installed)
    assert stage.world.kept or not stage.world.installed, "what was replaced is never lost"


def test_bytes_that_are_not_the_proven_ones_are_never_installed(stage: Stage, store: FakeRepository) -> None:
    """The server is left alone until every byte from the repository has been verified."""
    data_id = next(s.id for s in store.listed if s.tags.type == "backup")
    for at in (600, 4000, len(store.files[data_id]) - 1500):
        damaged = bytearray(store.files[data_id])
        damaged[at] ^= 1
        broken = FakeRepository(listed=store.listed, files={**store.files, data_id: bytes(damaged)})
        with pytest.raises(Unproven):
            run(stage.fresh(), broken)
        assert "_keep" not in stage.world.calls
    assert stage.world.installed == []


def test_a_server_that_refuses_leaves_the_live_data_and_the_message_says_why(
    stage: Stage, store: FakeRepository
) -> None:
    stage.world.refuses = "could not verify hash file, possibly the snapshot is using a different set of keys"
    stage = stage.fresh()

    with pytest.raises(RunFailed, match="the old data is still live") as caught:
        run(stage, store)
    assert "--force" in caught.value.hint
    assert TOKEN not in str(caught.value)
    assert stage.world.kept == {}


@pytest.mark.parametrize("said", ['Post "https://127.0.0.1:8200/v1/sys": EOF', "Code: 504. Raw Message:"])
def test_a_cli_that_fails_without_a_refusal_of_the_server_leaves_the_kept_data(
    stage: Stage, store: FakeRepository, said: str
) -> None:
    stage.world.unanswered = said
    stage = stage.fresh()

    with pytest.raises(RunFailed) as caught:
        run(stage, store)

    assert list(stage.world.kept) == ["/openbao/data/hasteward-kept-20261125T030000Z.snap"]
    assert (caught.value.code, "still live" in caught.value.message) == ("load.failed", False)
    assert caught.value.hint.startswith("either the old or the new data is live")


def test_members_that_stay_sealed_are_told_with_what_opens_them(stage: Stage, store: FakeRepository) -> None:
    stage = stage.fresh()
    world = stage.world

    def seal(_call: str) -> None:
        if world.installed:
            for server in world.servers.values():
                server.sealed, server.active = True, False

    stage.api.on_call = seal

    with pytest.raises(RunFailed, match="is installed, but the cluster is not healthy") as caught:
        run(stage, store)
    assert caught.value.code == "restore.not_standing"
    advice = "unseal with 3 of the unseal keys that the backup's cluster had at 2026-11-25T03:00:00+00:00"
    advice += ", one key for each call"
    commands = [
        f"kubectl exec -it {name} -n vault -c openbao -- bao operator unseal" for name in world.servers
    ]
    assert caught.value.hint.splitlines() == [
        "the data is restored; do not restore it again",
        advice,
        *commands,
        f"hasteward triage {CLUSTER.flags}",
    ]
    events = stage.reporter.events
    installed = events.index(StepDone("restore", "the server has installed the snapshot"))
    assert events[installed + 2] == Warned(
        "wait.needs_help",
        "waiting for the restored cluster, which needs your help: bao-0, bao-1, bao-2 are sealed;"
        f" {advice}: {'; '.join(commands)}",
    )
    assert stage.reporter.warnings() == ["wait.needs_help"]


def test_a_restored_cluster_that_does_not_know_our_token_is_told(stage: Stage, store: FakeRepository) -> None:
    stage = stage.fresh()
    world: World = stage.world

    def forget(_call: str) -> None:
        if world.installed:
            world.allowed = set()

    stage.api.on_call = forget

    outcome = run(stage, store).outcome

    assert "does not accept the token" in outcome.checks[-1]
    assert [event.code for event in stage.reporter.events if isinstance(event, Warned)] == ["restore.token"]


def test_after_a_second_try_only_the_first_copy_is_the_way_back(stage: Stage, store: FakeRepository) -> None:
    stage.context = replace(stage.context, run=Run("a" * 16, stage.context.run.started))
    stage.world.unanswered = "context deadline exceeded"
    with pytest.raises(RunFailed):
        run(stage, store)
    stage.world.unanswered = ""
    stage.context = replace(stage.context, run=Run("b" * 16, stage.context.run.started))

    kept = run(stage, store).outcome.kept

    first, second = sorted(
        ENGINE.hooks.kept(context=stage.context, cluster=CLUSTER), key=lambda data: data.run
    )
    assert kept == (second.name, f"{first.name} (the data from before the first try)")
    assert [(bool(data.way_back), bool(data.caution)) for data in (first, second)] == [
        (True, True),
        (False, False),
    ]


def test_a_missing_right_to_the_secret_begins_every_error(stage: Stage, store: FakeRepository) -> None:
    stage.api.denied.add(("get", "secrets"))
    words = "^not allowed to get Secret hasteward-vault in namespace vault"

    with pytest.raises(PermissionDenied, match=words):
        run(stage, store)
    with pytest.raises(PermissionDenied, match=words):
        backup(ENGINE, stage.context, CLUSTER, store, BackupOptions())
    with pytest.raises(PermissionDenied, match=words):
        ENGINE.hooks.triage(context=stage.context, cluster=CLUSTER)
