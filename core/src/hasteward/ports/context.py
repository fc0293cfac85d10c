"""What core passes to the hooks of an engine, and what they return."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from datetime import datetime
from enum import IntEnum
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput
from hasteward.domain.events import Event
from hasteward.domain.lacks import Lack
from hasteward.domain.option import Value
from hasteward.domain.plan import Plan
from hasteward.domain.repair import Record
from hasteward.domain.report import TriageReport
from hasteward.domain.restore.server_share import ServerShare
from hasteward.domain.restore.skipped_objects import SkippedObject
from hasteward.domain.snapshots.manifest import Manifest, Section
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.ports.host import Host, HostRef, NoHost, Place
from hasteward.ports.kubernetes import Kubernetes

if TYPE_CHECKING:
    from hasteward.ports.shells import ShellReply, ShortCommand


class Clock(Protocol):
    """The time. Hooks use this clock only, so that tests can control it."""

    def now(self) -> datetime:
        """Return the current time in UTC."""

    def monotonic(self) -> float:
        """Return seconds of a clock that never goes backwards."""

    def sleep(self, seconds: float) -> None:
        """Wait for `seconds`."""

    def every(self, seconds: float, act: Callable[[], None]) -> Callable[[], None]:
        """Call `act` every `seconds` in a background thread, first after `seconds`. `act` must not raise.

        Call the returned function to stop. Once it has returned, `act` is not running and will not be called
        again.
        """


class Reporter(Protocol):
    """Receives the events of a run: progress, finished steps, warnings."""

    def emit(self, event: Event) -> None:
        """Report one event; never raises."""


class Approve(Protocol):
    """Shows the plan and returns whether the run may carry it out; in a dry run, always False."""

    def __call__(self, plan: Plan) -> bool:
        """Show the plan, and return whether to carry it out.

        Raises Refused if the plan replaces or loses something and this was not confirmed.
        """


@dataclass(frozen=True, slots=True)
class Run:
    """One invocation of hasteward.

    Its backups record `zone`, which is empty for UTC, and `host`, the name of the machine that it runs on.
    `command` is shown to other runs that find the cluster locked.
    """

    id: str
    started: datetime
    zone: str = ""
    host: str = ""
    command: str = ""

    @property
    def job(self) -> str:
        """The start time as the `job` tag has it (``20060102T150405Z``); it groups the snapshots of a run."""
        return self.started.strftime("%Y%m%dT%H%M%SZ")


@dataclass(frozen=True, slots=True)
class Tuning:
    """The timeouts of a run in seconds, and its parallelism.

    A stream may take any time; `stall_seconds` limits how long it may make no progress. `parallel` is the
    number of sessions that a restore uses; 0 lets the engine choose.
    """

    stall_seconds: float = 300.0
    lock_seconds: float = 60.0
    heal_seconds: float = 600.0
    delete_seconds: float = 300.0
    parallel: int = 0


class Depth(IntEnum):
    """How far triage may go to read members that do not answer."""

    #: read through the API and exec; create nothing
    PLAIN = 0
    #: also run read-only helper pods on volumes that no pod uses
    DEEP = 1
    #: also stop members to read their data
    STOP = 2


def _no_lease() -> None:
    """Do nothing. This is the default of `check_lease`, because hooks that only read need no Lease."""


class SaveLiveData(Protocol):
    """Stores a pre-restore copy in the repository, with the engine's `dump`, and prints the way back."""

    def __call__(
        self,
        *,
        check: Callable[[RestoreSource], None] | None = None,
        last_whole: str = "",
        is_whole: bool = True,
    ) -> str:
        """Save the live data, and return the id of the snapshot.

        `check` reads the stored copy, and raises if it could not be restored. After an interrupted load,
        `last_whole` is the snapshot from before that load, and the way back leads there. Live data that is
        half loaded, and so not `is_whole`, is never offered as the way back.
        """


class Shells(Protocol):
    """The resident shells of a run. Hooks use them through `capture`, `capture_each` and `upload`."""

    def start(
        self, context: EngineContext, place: Place, command: ShortCommand, *, what: str, mark: str
    ) -> AbstractContextManager[Callable[[int], ShellReply] | None]:
        """Start `command` in a shell that has `mark` in the process list. Leaving the context ends it.

        Yields a function that waits for the proven reply, of at most the given number of bytes. `what` names
        the command in its errors. Yields None if no shell can run the command, which then has not run.
        """

    def close(self) -> None:
        """End the shells. A later command starts a new one."""


def _no_live_copy(**_arguments: object) -> str:
    raise InvalidInput("only the hook restore can save the live data")


@dataclass(frozen=True, slots=True)
class EngineContext:
    """Everything that a hook needs to do its work; every hook that works on a cluster receives one.

    `check_lease` raises Refused if another run may have taken the cluster's Lease: call it right before every
    destructive act. `is_unlocked` means that the run reads beside other runs, so no run may mistake another's
    streams for orphans.

    `options` are the engine's own options by name, in the declared kinds. In `memo`, an engine keeps what the
    hooks of one operation must agree on, such as the chosen member.

    `via` is set if the run works without Kubernetes: commands are then run on that host, and `kubernetes`
    MUST NOT be used. `own_paths` lists the paths that hasteward needs on this machine (repositories,
    passwords, configuration, state): a restore of files MUST NOT move or replace them.

    `databases` are the databases that a backup or a restore names; the login may have no access to any other.
    `share` is the cluster's part of a server that it shares with other clusters.

    `save_live_data` is for a `restore` that cannot keep the replaced data in the server. Call it after the
    plan was approved. Without `shells`, each short command starts a process of its own.

    `origin` is a line of text that says which data a `restore` brings. An engine that has logs SHOULD record
    it with the run in the server, and report it in `Identity.origins`.
    """

    kubernetes: Kubernetes
    clock: Clock
    reporter: Reporter
    run: Run
    approve: Approve
    tuning: Tuning = field(default_factory=Tuning)
    check_lease: Callable[[], None] = _no_lease
    depth: Depth = Depth.PLAIN
    options: Mapping[str, Value] = field(default_factory=dict)
    host: Host = field(default_factory=NoHost)
    via: HostRef | None = None
    own_paths: Callable[[], Sequence[str]] = field(default=tuple, compare=False)
    databases: tuple[str, ...] = ()
    share: ServerShare = field(default_factory=ServerShare)
    memo: dict[object, object] = field(default_factory=dict, compare=False, repr=False)
    is_unlocked: bool = False
    save_live_data: SaveLiveData = field(default=_no_live_copy, compare=False, repr=False)
    shells: Shells | None = field(default=None, compare=False, repr=False)
    origin: str = ""


class DumpSink(Protocol):
    """Receives the bytes of a dump. They become a backup only after core has checked the whole proof."""

    @property
    def position(self) -> int:
        """Bytes written so far."""

    def write(self, data: bytes | memoryview) -> None:
        """Append bytes."""


class TreeNode(NamedTuple):
    """A ``directory``, ``file``, ``link`` or ``special`` file in a tree. Only a file has a `size`."""

    path: str
    kind: str
    size: int | None
    modified: datetime | None
    #: the permission bits, without setuid, setgid and the sticky bit
    mode: int = 0
    uid: int = 0
    gid: int = 0


class TreeSink(Protocol):
    """Lets restic read directories of this machine itself, file by file, instead of a dump."""

    def save(self, paths: Sequence[str], exclude: Sequence[str] = ()) -> None:
        """Save the absolute `paths`, without the files that match restic's patterns in `exclude`.

        Call this after the plan was approved, and write nothing to the `DumpSink`. Raises RunFailed if a file
        could not be read. Only the last call makes the backup; each earlier call leaves an unproven snapshot.
        """

    def list_saved(self, path: str) -> Iterator[TreeNode]:
        """Yield `path` and everything below it, as the last call of `save` has stored it."""


def _ignore_databases(_databases: Sequence[str]) -> None:
    """Do nothing: the default of `flag_incomplete` and `announce`, for a dump that is not a backup."""


@dataclass(frozen=True, slots=True)
class DumpOptions:
    """What the hook `dump` is asked for.

    `instance` is the ordinal of the member to dump; None lets the engine choose. `trees` is given if the
    engine's layout has a `tree_format`, and the repository can store trees.

    Core records `selection`. The engine MUST raise InvalidInput for a selected database that does not exist,
    and warn of an exclusion that matches nothing. Escrows and captures are always whole.

    A database with a user's name that a restore has marked as loading MUST be dumped, without the mark. Pass
    the names of such databases to `flag_incomplete` before the first byte: ``latest`` and retention then skip
    them.

    `earlier` takes names from the layout's selection, and yields the manifests of the cluster's proven
    backups that may hold them, newest first. Each manifest costs a read of the repository.

    `expected` returns the databases that the last backup of the series had, or had lost through a gap. If
    such a database is left out and is not known to be dropped, the engine MUST emit a `Gap`.

    An engine whose catalog has ``databases`` SHOULD `announce` their names before the first byte. The next
    backup then need not read this backup's manifest to see which databases were dropped.

    `previous` returns the last backup of the series, or None if there is none that can be read.

    `is_backup` is False for other dumps, such as a pre-restore copy. If the database's own tool rejects the
    dump of a backup, the engine SHOULD emit the `Gap` ``dump.rejected``. The backup is then saved, exits with
    status 5, and is never ``latest``.
    """

    instance: int | None = None
    trees: TreeSink | None = None
    selection: Selection = WHOLE
    flag_incomplete: Callable[[Sequence[str]], None] = field(default=_ignore_databases, compare=False)
    earlier: Callable[[Sequence[str]], Iterator[Manifest]] | None = field(default=None, compare=False)
    expected: Callable[[], Collection[str]] = field(default=tuple, compare=False)
    announce: Callable[[Sequence[str]], None] = field(default=_ignore_databases, compare=False)
    previous: Callable[[], RestoreSource | None] = field(default=lambda: None, compare=False)
    is_backup: bool = False


@dataclass(frozen=True, slots=True)
class DumpProof:
    """The result of `dump`. `sections` MUST cover every byte that was written.

    `planned_only` is True if the plan was not approved and nothing was written. If nothing but an exit status
    shows that the dump is whole, `not_proven` SHOULD say so; the backup's result repeats it.

    `catalog` is stored in the manifest as JSON, and MUST NOT hold a secret. An engine may add keys of its
    own. Core reads the following keys, each of which may be absent:

    * ``databases`` (or, without it, ``schemas``): a list of names, or a mapping from each name to its bytes
      or to its entry. Core reports dropped databases, finds the last backup with a database, and compares
      each size with the last backup. The size is the length of the sections with that name, or else the bytes
      in the catalog.
    * ``without_rows``: MUST list, by database, the tables whose rows the selection has left out, and those
      of the gap ``dump.unread_table``. A restore refuses to empty these tables.
    * ``folders``: the backed-up paths, in the same forms as ``databases``. Their sizes are compared too.
    * ``samples``: a sample for each top-level file or folder in `file_sizes`, by full path. Core
      recognises a log only by the form ``"SIZE@TIME |3fa1"``: the entry's largest file, and a hexadecimal
      checksum of that file's path. A blank and a checksum of the file's first bytes may follow.
    * ``data_bytes``: the size by which the whole backup is compared, if some of its bytes are no data.
    * ``earlier_sizes``: if an earlier backup was measured in another way, maps its run to the sizes that it
      would have today, by path. ``""`` is the whole backup, and an entry with 0 bytes was no data.
    * ``directories``: for a tree, the saved path of each directory that `hasteward diff` compares, by name.
    * ``doubt``: for a capture, why no server can start on the files. Core then suggests no comparison of
      their rows.
    * ``recovered``: reserved. Core adds it to a recovered snapshot.

    The entry of a database may have:

    * ``bytes``: its size on disk, from which a restore test estimates the space that it needs.
    * ``tables``: a list of the names of all its tables, or a mapping with these keys. Core finds the last
      backup with a table by it.
    * ``sizes`` (bytes on disk, by table) and ``counts`` (objects, by kind), which `hasteward diff` compares.
      A count of 0 for ``tables`` says that the database has no tables.
    * ``rows`` (for collections, ``documents``): SHOULD map each table to the bytes of its rows in the dump,
      followed by a sample: ``"5120 3fa1 9c07"``. Core reports lost tables by it. Three words MAY follow, in
      this order. ``#80`` is the number of rows. ``=0a1b,2c3d`` has the smallest checksums among the primary
      keys of all rows; without it, no table counts as a queue. ``|03f1,9c07`` has the six smallest checksums
      of columns, without flags and other columns that are alike in many tables. The checksums of one word
      have equal length.
    * ``referenced``: a list of the tables that others refer to, parents first. ``cyclic``: a list of the
      tables that refer to each other. Core orders the restores of lost tables by them.

    A sample is a few words, such as checksums of rows, of which some stay the same if the data is renamed or
    restored.

    For ``folders``, `file_sizes` SHOULD have the bytes of each folder, and of each file and folder at its top
    level, by full path. `may_shrink` are patterns for the parts that may shrink without an alert, in addition
    to the user's patterns.
    """

    member: str
    server_version: str
    sections: tuple[Section, ...]
    catalog: dict[str, Any] = field(default_factory=dict)
    planned_only: bool = False
    file_sizes: Mapping[str, int] = field(default_factory=dict)
    may_shrink: tuple[str, ...] = ()
    not_proven: str = ""


class SectionBytes(Protocol):
    """The bytes of a stored section, in chunks. Each chunk is valid until the next one is requested."""

    def __iter__(self) -> Iterator[memoryview]:
        """Yield all bytes in order, once. Raises Unproven at the end if they do not match the digest."""

    def fed(self) -> Iterator[memoryview]:
        """Yield the bytes that a restore loads: all but the section's `closing` bytes.

        The digest is not checked here, so the receiver MUST compare what arrives with `Section.fed_digest`.
        `upload` does this if it is given that digest.
        """


class RestoreSource(Protocol):
    """A proven snapshot, read section by section."""

    @property
    def snapshot_id(self) -> str:
        """The id in the repository."""

    @property
    def manifest(self) -> Manifest:
        """The snapshot's manifest."""

    def read(self, keys: Collection[str]) -> Iterator[tuple[Section, SectionBytes]]:
        """Yield the sections with these `keys` and their bytes, in stored order.

        Read each section to its end before you request the next. Raises Unproven if the bytes of a section do
        not match its digest.
        """


@dataclass(frozen=True, slots=True)
class RestoreOptions:
    """What the hook `restore` is asked for.

    `databases` limits the restore to these (empty: all). `keep_old` keeps the replaced data beside the new.
    `force` overrides the gates that allow it.

    `as_superuser` loads the dump with all privileges of the database. Without it, an engine MUST load the
    content with only the privileges that it needs, or refuse.

    With `rename`, the one database in `databases` is restored under this name. With `table` too, only that
    table is restored, into the live database, and `rename` is its new name. `table` alone brings a dropped
    table back under its own name, with all that belongs to it (see `EngineInfo.dropped_tables`). The engine
    MUST refuse a name that exists, unless `may_replace_table` allows it. `from_cluster` is set if the data is
    another cluster's; the target then MUST keep its passwords, and what its operator manages.

    `force_is_inherited` means that `force` comes from the environment or a configuration file. `skip_broken`
    turns `may_skip` on, and `replace_table` turns `may_replace_table` on. Neither overrides any other gate.

    `owner` is a role of the target that gets all that is restored (see `EngineInfo.assigns_owner`). The
    engine MUST refuse a role that the target lacks, and MUST NOT change the owner of anything else.
    """

    instance: int | None = None
    databases: tuple[str, ...] = ()
    keep_old: bool = True
    force: bool = False
    as_superuser: bool = False
    rename: str = ""
    table: str = ""
    from_cluster: ClusterRef | None = None
    # not in the repr, from which the tokens of plans are made
    force_is_inherited: bool = field(default=False, repr=False)
    skip_broken: bool = field(default=False, repr=False)
    replace_table: bool = field(default=False, repr=False)
    owner: str = field(default="", repr=False)

    @property
    def explicit_force(self) -> bool:
        """Whether `force` was given for this very run. To skip an object, ask `may_skip` instead."""
        return self.force and not self.force_is_inherited

    @property
    def may_skip(self) -> bool:
        """Whether to go on without the indexes, constraints and views that cannot be created.

        The plan then MUST have the note `MAY_SKIP`. Rows, triggers and row security MUST NOT be skipped.
        """
        return self.skip_broken or self.explicit_force

    @property
    def may_replace_table(self) -> bool:
        """Whether the rows of `table` may be replaced if it still exists. An engine may refuse all the same.

        The plan MUST name the table in `Plan.gives_up`, and no other table may change. With `keep_old`, the
        live rows MUST be kept under the lock that replaces them.
        """
        return bool(self.table) and not self.rename and (self.replace_table or self.explicit_force)

    @property
    def original_is_gone(self) -> bool:
        """Whether a person has confirmed that the snapshot's source is gone, and the target replaces it.

        Always False here: ``--original-is-gone`` uses the subclass `TakeoverOptions`.
        """
        return False

    @property
    def only_adds(self) -> bool:
        """Whether one database or table is added to the live data, and no database replaced.

        This is also true with `may_replace_table`: accounts, settings and all other tables stay as they are.
        """
        return bool(self.rename or self.table)

    @property
    def is_copy(self) -> bool:
        """Whether the restore makes a copy whose original may still be running.

        Subscriptions, jobs and events MUST then be restored switched off.
        """
        return bool(self.rename or self.from_cluster) and not self.original_is_gone


@dataclass(frozen=True, slots=True)
class TakeoverOptions(RestoreOptions):
    """The options of a restore with ``--original-is-gone``.

    This is a subclass because a new field would change the plan tokens of all other restores.
    """

    @property
    def original_is_gone(self) -> bool:
        """Always True: a person has confirmed that the target replaces the snapshot's lost source."""
        return True


@dataclass(frozen=True, slots=True)
class ExportOptions:
    """Export only `databases`, or only `table` of one database. False if everything is exported."""

    databases: tuple[str, ...] = ()
    table: str = ""

    def __bool__(self) -> bool:
        return bool(self.databases or self.table)


class ChecksumMatch(str):
    """A text for `RestoreOutcome.checks` about a matching checksum. Only ``--verbose`` prints it."""

    __slots__ = ()


@dataclass(frozen=True, slots=True)
class RestoreOutcome:
    """The result of a restore. `planned_only` is True if the plan was not approved.

    `restored` names what is live now, `kept` where the replaced data is, `checks` what was verified.
    `switched_off` names what a copy does not run, each with the statement that switches it on.
    `untriaged` is set for a cluster that has `FoundCluster.untriaged`, so that no triage is suggested.
    `in_place` is set if an existing database was filled, so that no undo is suggested.
    `skipped` is what `RestoreOptions.may_skip` has left out; the run then exits with status 5.
    `paths` are the files and folders that were restored, by their paths in the backup; empty means all.
    `lacks` is what else has not come back, beyond `Plan.lacks`; the status is then 5 too.
    `replaced` and `added` name the entries of a restore of single files, in one text for each directory.
    """

    restored: tuple[str, ...] = ()
    kept: tuple[str, ...] = ()
    checks: tuple[str, ...] = ()
    planned_only: bool = False
    switched_off: tuple[str, ...] = ()
    untriaged: bool = False
    in_place: bool = False
    skipped: tuple[SkippedObject, ...] = ()
    paths: tuple[str, ...] = ()
    lacks: tuple[Lack, ...] = ()
    replaced: tuple[str, ...] = ()
    added: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class NativeOutcome:
    """A backup that the database's own operator has completed.

    `name` is the object that requested the backup, `method` how the cluster is configured to make it, and
    `details` what the operator reports (location, covered period), never a secret. Times are as the operator
    writes them. Where a program takes the place of the operator, the detail ``reporter`` names it.
    `planned_only` is True if the plan was not approved.
    """

    name: str
    method: str
    member: str = ""
    started: str = ""
    stopped: str = ""
    details: Mapping[str, str] = field(default_factory=dict)
    planned_only: bool = False


@dataclass(frozen=True, slots=True)
class PutBack:
    """The result of undoing a restore. `run` is the restore that was undone, "" if there was none to undo.

    `undone` describes what was undone, `kept` names where the data is that was live until then.
    `untriaged` is as in `RestoreOutcome`. `lacks` is what has not come back; the status is then 5.
    """

    run: str = ""
    undone: tuple[str, ...] = ()
    kept: tuple[str, ...] = ()
    planned_only: bool = False
    untriaged: bool = False
    lacks: tuple[Lack, ...] = ()


class Journal(Protocol):
    """The record of one treatment, stored before and after each act."""

    @property
    def record(self) -> Record:
        """The record as it is stored now."""

    def begin(self, index: int, memo: Mapping[str, str]) -> None:
        """Record that act `index` is about to begin. `memo` is what an undo will need."""

    def end(self, index: int) -> None:
        """Record that act `index` is done."""

    def postpone(self, index: int) -> None:
        """Record that act `index` is not possible yet and has changed nothing."""

    def release(self, index: int) -> None:
        """Record that a later act of the treatment has undone act `index`, as planned, not in a rollback."""

    def taken_back(self, index: int) -> None:
        """Record that a rollback has undone act `index`."""


class Captures(Protocol):
    """Saves the data of a member as a proven snapshot of type ``diverged``, before it is overwritten."""

    def save(
        self, ordinal: int, file: str, dump_format: str, produce: Callable[[DumpSink], DumpProof]
    ) -> str:
        """Store what `produce` writes as ``<ns>/<cluster>/<ordinal>-<file>``.

        Returns the id of the proven snapshot.
        """


class Direction(IntEnum):
    """Whether `heal` executes the acts or undoes them."""

    FORWARD = 1
    BACK = -1


@dataclass(frozen=True, slots=True)
class HealRequest:
    """What the hook `heal` has to do.

    `journal` holds the acts and the state of each, including the progress of an earlier process.

    `report`, `force` and `replans` are for an undo. `report` is a plain triage made just before, or None if
    that failed. With `force`, a person wants the fences lifted whatever they protect, so `Held` is not
    raised. `replans` is set if a new repair follows at once: an engine may then keep a fence that it would
    only have to set again. `concludes` is set if a repair has succeeded, and now lifts the fence that an
    earlier run had to leave.

    `may_release_unread` is set if no other run can have found a reason to keep the fence. A fence only buys
    time to look. If a helper pod cannot start (`helper_failure`), the engine then lifts it without a look,
    unless the treatment has changed data, or there is evidence that the operator would lose some.

    `only_pause` is set for the undo of a treatment past its point of no return. The engine may then resume
    the database's operator, if that loses no data and the treatment can still be finished. Otherwise it
    refuses like `walk`.
    """

    journal: Journal
    captures: Captures
    direction: Direction = Direction.FORWARD
    report: TriageReport | None = None
    force: bool = False
    replans: bool = False
    only_pause: bool = False
    concludes: bool = False
    may_release_unread: bool = False


#: The former name of `HealRequest`.
Order = HealRequest
