"""Escrow: the backups that are made before a member is overwritten, by a repair or by hand.

They save the whole cluster, and the data that only one member has.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, Refused, RunFailed
from hasteward.domain.events import PhaseStarted, Warned
from hasteward.domain.plan import Step
from hasteward.domain.repair import Target
from hasteward.domain.snapshots.gaps import UNREAD_TABLE
from hasteward.domain.snapshots.identity import to_tag
from hasteward.domain.snapshots.listing import SnapshotType, data_path
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.pipelines.backup.run import BackupOptions, BackupResult, base_tags, save_dump, save_proven
from hasteward.pipelines.common.approval import already_approved
from hasteward.pipelines.snapshots.hold import shared_lock
from hasteward.pipelines.snapshots.ownership import read_identifiers
from hasteward.plugins import Engine
from hasteward.ports.context import DumpProof, DumpSink, EngineContext
from hasteward.ports.repository import LockPurpose, Repository

#: the codes with which a dump says that the requested member does not answer, or cannot dump its own data
_MEMBER_SILENT = frozenset({"dump.member_unread", "dump.member_down", "dump.not_active"})


def can_capture_instead(engine: Engine, error: HastewardError) -> bool:
    """Return whether the engine may save the files of a member whose dump has failed with `error`."""
    return engine.supports("capture") and error.code in _MEMBER_SILENT


@contextmanager
def _hint_if_repository_full(*alternatives: str) -> Iterator[None]:
    """If the block fails because the repository is full, add to the hint how to resume the repair.

    `alternatives` are further lines for the hint.
    """
    try:
        yield
    except HastewardError as error:
        if error.code == "restic.full":
            again = "then run the same command again; its --backups-path may name another repository"
            error.hint = Hint.of_lines((error.hint, again, *alternatives))
        raise


@dataclass(frozen=True, slots=True)
class EscrowSnapshot:
    """A proven snapshot that a repair has saved. `member` is "" for a backup of the whole cluster."""

    snapshot: str
    member: str


@dataclass(slots=True)
class Escrow:
    """The backups of one repair or capture, which share its job tag. `snapshots` lists them, oldest first."""

    engine: Engine
    context: EngineContext
    cluster: ClusterRef
    repository: Repository | None
    snapshots: list[EscrowSnapshot] = field(default_factory=list)
    identity: dict[str, str] | None = None
    #: the last capture of a member's data
    saved: BackupResult | None = None
    _opened: bool = field(default=False, init=False)
    _awaited: LockPurpose | None = field(default=None, init=False)
    _locks: ExitStack = field(default_factory=ExitStack, init=False)

    def require(self) -> Repository:
        """Open the repository if necessary, and return it. Raise Refused if none was given."""
        if self.repository is None:
            raise Refused(
                "this repair must capture data first, but no repository was given",
                hint="omit --no-escrow and set --backups-path",
                code="escrow.no_repository",
            )
        if not self._opened:
            self.repository.open()
            self._opened = True
        return self.repository

    def expect_save(self) -> None:
        """Note that the plan which is about to be approved saves something."""
        self._awaited = LockPurpose.WRITE

    def expect_stop(self) -> None:
        """Note that serving members are about to be stopped, before it is known what has to be saved.

        The repair then goes on even if its wait runs out, because it may have nothing to save.
        """
        if self._opened:
            self._awaited = LockPurpose.READ

    def lock(self) -> None:
        """Wait for the repository if the approved plan expects that, and keep prunes away until `unlock`.

        This precedes the Lease, so that no member is fenced while the repair waits.
        """
        if self._awaited and self.repository:
            self._locks.enter_context(shared_lock(self.require(), self._awaited))
        self._awaited = None

    def unlock(self) -> None:
        """Let prunes run again."""
        self._locks.close()

    def cluster_dump(self, source: int | None = None) -> None:
        """Back up the whole cluster. If it has diverged, `source` is the member whose branch is kept."""
        self.context.reporter.emit(PhaseStarted("escrow", f"backing up {self.cluster} before the repair"))
        with _hint_if_repository_full(
            "--no-escrow gives up this backup of the cluster; it is refused if commits would be lost"
        ):
            saved = self._dump(BackupOptions(reason="escrow", source=source))
        # A member that the repair overwrites may have the only sound copy of such a table.
        for gap in saved.gaps:
            if gap.code == UNREAD_TABLE and not gap.accepted:
                raise Refused(
                    f"the backup before the repair is not whole: {gap.text}",
                    hint=Hint(
                        "restore or drop that table first; to repair with the damage: ",
                        Suggestion("accept", self.cluster.flags, gap=gap.id),
                    ),
                    code="escrow.unread_table",
                )

    def diverged_dump(self, target: Target) -> None:
        """Dump a member that will be overwritten, while its server still answers.

        A failure is only a warning, because the member's files are captured later.
        """
        self.context.reporter.emit(
            PhaseStarted("escrow", f"dumping {target.member} before it is overwritten")
        )
        try:
            self._dump(BackupOptions(SnapshotType.DIVERGED, target.ordinal, reason="escrow"), target.member)
        except HastewardError as error:
            text = f"{target.member} could not be dumped ({error.message}); its files are captured instead"
            self.context.reporter.emit(Warned("escrow.no_dump", text))

    def member_data(self, member: str, ordinal: int) -> BackupResult:
        """Dump a member, or save its files if its server does not answer. The plan must be approved already.

        No server is stopped, so the engine refuses if one is using the files.
        """
        self.context.reporter.emit(PhaseStarted("capture", f"capturing {member}"))
        try:
            return self._dump(BackupOptions(SnapshotType.DIVERGED, ordinal, reason="escrow"), member)
        except HastewardError as error:
            if not can_capture_instead(self.engine, error):
                raise
        earlier = self.saved
        context = replace(self.context, approve=already_approved)
        self.engine.hooks.capture(context=context, cluster=self.cluster, captures=self, instance=ordinal)
        if self.saved is None or self.saved is earlier:
            raise RunFailed(f"the engine has saved no files of {member}", code="capture.no_files")
        return self.saved

    def _dump(self, options: BackupOptions, member: str = "") -> BackupResult:
        """Save a dump without a further confirmation, and record it. `member` is "" for the whole cluster."""
        context = replace(self.context, approve=already_approved)
        repository = self.require()
        with shared_lock(repository):
            saved = save_dump(
                self.engine, context, self.cluster, repository, options, identity=self._identity()
            )
        self.snapshots.append(EscrowSnapshot(saved.snapshot, member))
        return saved

    def _identity(self) -> dict[str, str]:
        """Return the cluster's identifiers. They are read only once: fewer servers may answer later on."""
        if self.identity is None:
            self.identity = read_identifiers(self.engine, self.context, self.cluster)
        return self.identity

    def save(
        self, ordinal: int, file: str, dump_format: str, produce: Callable[[DumpSink], DumpProof]
    ) -> str:
        """Save what `produce` writes as a diverged snapshot of member `ordinal`, and return its id.

        Implements `Captures`, through which an engine saves a member's files before it overwrites them.
        """
        tags = base_tags(self.context, self.cluster, SnapshotType.DIVERGED, dump_format)
        tags = replace(tags, reason="escrow", identity=to_tag(self._identity()))
        with _hint_if_repository_full(), shared_lock(self.require()):
            saved = save_proven(
                self.context, self.require(), data_path(self.cluster, file, ordinal), tags, produce
            )
        self.saved = saved
        self.snapshots.append(EscrowSnapshot(saved.snapshot, saved.member))
        return saved.snapshot


def plan_steps(
    engine: Engine,
    cluster: ClusterRef,
    targets: tuple[Target, ...],
    *,
    wanted: bool,
    silent: Collection[str] = (),
) -> tuple[Step, ...]:
    """Return the steps of a repair's plan for the escrow: the backups made before data is overwritten.

    There are none with --no-escrow (not `wanted`), or if nothing is overwritten. `silent` members are not
    dumped, because their servers are known not to answer. Raises Refused if an escrow is required, but the
    engine cannot dump.
    """
    if not wanted or not any(target.remediation.overwrites for target in targets):
        return ()
    if not engine.supports(Capability.DUMP):
        raise Refused(
            f"engine {engine.info.name} cannot dump, so nothing can be saved before the repair",
            hint="--no-escrow repairs without a backup",
            code="escrow.unsupported",
        )
    cluster_backup = Step(
        f"back up {cluster.namespace}/{cluster.name} as escrow (type=backup, reason=escrow)"
    )
    dumped = [target.member for target in targets if target.capture and target.member not in silent]
    member_dumps = [Step(f"dump {member} while it still answers (type=diverged)") for member in dumped]
    return (cluster_backup, *member_dumps)
