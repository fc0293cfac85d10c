"""The hooks that the commands call, and core does not."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs import EngineHooks, hookspec

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from contextlib import AbstractContextManager

    from hasteward.app.execution import Execution
    from hasteward.cli.inputs import Inputs
    from hasteward.domain.backups.contents import Contents
    from hasteward.domain.backups.retention_policy import ConfiguredRetention
    from hasteward.domain.check import Check
    from hasteward.domain.cluster import ClusterRef
    from hasteward.domain.snapshots.manifest import Manifest
    from hasteward.ports.context import (
        DumpSink,
        EngineContext,
        ExportOptions,
        NativeOutcome,
        PutBack,
        Reporter,
        RestoreSource,
    )
    from hasteward.ports.discovery import FoundCluster
    from hasteward.ports.request import Access, ClusterRequest, RepositoryRequest
    from hasteward_commands.diff.port import CompareOptions, RowComparison
    from hasteward_commands.protection_port import StoreProtection
    from hasteward_commands.repositories.results import NamedRepository
    from hasteward_kit.domain.kept_data import KeptData
    from hasteward_kit.scratch.foreign import DumpFile, ForeignDump
    from hasteward_kit.scratch.port import DrillOptions, ScratchServer


class CommandEngineHooks(EngineHooks):
    """Hooks by which an engine supports further commands, such as ``doctor``, ``verify`` and ``undo``."""

    @hookspec
    def checks(self, context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
        """Check that everything needed to back up, restore and repair the cluster is in place.

        ``hasteward doctor`` prints the result. Examples: the database's operator, Secrets, programs in the
        pods, free space, settings that would prevent a repair. Whether the cluster is healthy is the job of
        `triage`. MUST NOT change anything or need more privileges than `triage` and `dump`. A check that
        could not be made MUST be `CheckStatus.SKIPPED`, with the reason. Optional.
        """
        raise NotImplementedError

    @hookspec
    def skip_reason(self, context: EngineContext, cluster: ClusterRef) -> str | None:
        """Return why this machine leaves the cluster's jobs to another one, or None to run them.

        Core asks before each job of the configuration file. An example is ``shop is a standby of db2:5432``.
        A skipped job is neither a success nor a failure: ``get status`` goes by the repository. MUST NOT
        change anything, and MUST return None unless the user has asked for skipping. If the hook raises, the
        job runs. Optional.
        """
        raise NotImplementedError

    @hookspec
    def down_reason(self, context: EngineContext, cluster: ClusterRef) -> str | None:
        """Return why the cluster's server does not answer, or None. It is for an engine without `triage`.

        ``get status`` asks for each cluster of the configuration file, and reports the answer as a problem.
        MUST NOT change anything. MUST return None, or raise, if the server may be running, as after a refused
        login. Optional.
        """
        raise NotImplementedError

    @hookspec
    def native(self, context: EngineContext, cluster: ClusterRef) -> NativeOutcome:
        """Have the database's own operator make a backup, as the cluster's resource configures it, and wait
        for it. Without an operator, the database's own backup program takes its place.

        MUST refuse a cluster that has no backup configured, then call ``context.approve(plan)`` before it
        creates anything. MUST NOT return before the operator reports the backup as completed; if it failed,
        raise RunFailed with the operator's message. The object that requests the backup stays in any case, so
        every error after its creation MUST name it. Nothing is written to the restic repository.
        """
        raise NotImplementedError

    @hookspec
    def drill(
        self, context: EngineContext, cluster: ClusterRef, manifest: Manifest, options: DrillOptions
    ) -> AbstractContextManager[ScratchServer | None]:
        """Start an empty scratch server of the same version as the dumped one; remove it when the context
        ends.

        ``hasteward verify`` restores a snapshot into it, dumps it again and compares the two dumps. MUST call
        ``context.approve(plan)`` before it creates anything, and yield None if the answer is False. The
        server MUST NOT be reachable by others or do anything by itself (events, jobs, subscriptions,
        archiving). If it runs in a pod, the engine MUST prove, before it loads any data, that the pod cannot
        reach the source cluster. Server and data MUST be removed in every case. `on_this_machine` and
        `in_a_pod` do all of this. The members of the cluster are not touched; about them, only the API is
        read. Optional.
        """
        raise NotImplementedError

    @hookspec
    def read_foreign(
        self, context: EngineContext, cluster: ClusterRef, file: DumpFile, database: str
    ) -> ForeignDump:
        """Read a dump that another tool has made, and say how ``hasteward import`` turns it into a backup.

        `database` is the name for a database that the dump does not name, or "". MUST read the whole `file`,
        raise `cut_dump` if it is seen to be incomplete, and InvalidInput if it is no dump of this database.
        MUST NOT connect to anything. The hook `drill` then gets a manifest that `is_foreign`. Optional.
        """
        raise NotImplementedError

    @hookspec
    def export(
        self, context: EngineContext, source: RestoreSource, sink: DumpSink, options: ExportOptions
    ) -> bool:
        """Write the file that ``hasteward export`` gives, if that is not the stored bytes as they are.

        Return False, with nothing written, for the stored bytes. MUST NOT connect to the cluster, and MUST
        read every section that it uses to its end, which checks it. Raises InvalidInput if the backup lacks
        what `options` name. Optional.
        """
        raise NotImplementedError

    @hookspec
    def contents(self, source: RestoreSource, place: tuple[str, ...], recursive: bool) -> Contents | None:
        """List what a backup has at `place`, the arguments of ``hasteward ls``: one level, or all below it if
        `recursive`. If it has nothing there, leave that item out.

        MUST NOT connect to anything, and MUST NOT give out what a table or a file contains. It need not read
        a section to its end. Optional: without this hook, or after None, the sections are listed.
        """
        raise NotImplementedError

    @hookspec
    def compare_rows(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: CompareOptions
    ) -> RowComparison:
        """Compare the rows of a database in `source` with the live data or with a second backup, for
        ``hasteward diff --rows``.

        MUST only read the live server, with the privileges of `dump`, and MUST NOT execute anything from a
        snapshot there. With `CompareOptions.against` it MUST NOT connect to anything. The content of a row
        goes only into `CompareOptions.script`, and into private temporary files that do not outlast a kill.
        The script MUST NOT delete, MUST apply wholly or not at all, and MUST stop if a row has changed since
        the comparison. A table that cannot be compared gets a note, and the others are still compared. Raises
        InvalidInput for a name that does not exist.

        It is called if the layout has `Feature.TABLE`. So that it can reuse `dump`, its context approves
        every plan, turns a `Gap` into a warning, drops warnings whose code begins with ``dump.``, and shows
        only the phases ``read`` and ``compare``. Optional.
        """
        raise NotImplementedError

    @hookspec
    def put_back(self, context: EngineContext, cluster: ClusterRef, run: str) -> PutBack:
        """Undo a restore: make the data that it replaced live again, and keep the data that it loaded.

        `run` is the restore to undo, or "" for the last one (`Restores.to_undo`). The process that made the
        restore may be dead, so everything needed MUST be read from what it left in the database or beside it.
        If it died before its data was live, remove that data; if it died while it switched, complete or
        revert the switch first. MUST call ``context.approve(plan)`` before it changes anything, and MUST keep
        the data that it takes out of service. Raises Refused if kept data is missing, or if the live data is
        not what that restore loaded. Returns an empty `PutBack` if `run` is "" and there is nothing to undo.
        MUST be safe to repeat after a kill. The plan's title names the run that is undone, and nothing that
        differs from one call to the next: ``--confirm`` is bound to it.

        So that an undo goes back through the tries of an interrupted restore, an engine SHOULD record
        `Restores.ended`, set `Plan.earlier`, and undo `Restores.remaining_try` in place of `run`.
        """
        raise NotImplementedError

    @hookspec
    def kept(self, context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
        """List what restores and undos have left in the cluster, for ``hasteward get kept``.

        MUST NOT change anything or need more privileges than `restore`. MUST raise if the list cannot be
        read. Optional.
        """
        raise NotImplementedError

    @hookspec
    def kept_in_use(
        self, context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]
    ) -> Mapping[str, str]:
        """Report which of the replaced data in `chosen` is open, or was written to after it was set aside.

        Returns a reason by name, such as "it is open in sqlite3 (process 812)". ``hasteward discard`` asks
        before and after its plan is confirmed, and skips that data unless it is forced. MUST NOT change
        anything, and MUST NOT report data that was merely read. If a check fails, that
        is a reason too. Optional.
        """
        raise NotImplementedError

    @hookspec
    def discard(self, context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]) -> None:
        """Remove `chosen`, which `kept` has listed; of `KeptKind.INCOMPLETE` data only the mark.

        Core has had the plan confirmed, and holds the Lease. MUST list again, with the lock of the target,
        and pass that to `require_listed`; MUST refuse what an interrupted swap still needs, and call
        ``context.check_lease()`` before each removal. If it is killed, `put_back` MUST NOT take the remains
        for whole, and `kept` MUST still list them. Optional.
        """
        raise NotImplementedError


class CommandHooks:
    """Hooks by which a plugin guards restores, and tells the commands of repositories and retention."""

    @hookspec
    def restore_guard(self, run: Execution, cluster: ClusterRequest, owner: str) -> Callable[[], None] | None:
        """Called before ``restore`` or ``undo`` plans, also in a dry run. `owner` is the value of
        ``--object``, or "". Return a function to be called before each step in which a restore, or the undo
        of one, replaces live data; it may be called often, and from several threads.

        Both raise `Refused` to stop the run. Unlike in `before_run`, any other error stops it too.
        """
        raise NotImplementedError

    @hookspec
    def restore_reporter(self, run: Execution, cluster: ClusterRequest, owner: str) -> Reporter | None:
        """Called like `restore_guard`. Return a reporter that also gets the events of the engine.

        The engine waits for its `emit`, which MUST NOT raise, and may be called from several threads.
        """
        raise NotImplementedError

    @hookspec
    def repositories(self, run: Execution, access: Access) -> tuple[NamedRepository, ...]:
        """Return all repositories to which this plugin gives a name.

        ``get repositories`` lists them, and ``key rotate`` does not replace a password in a Secret that
        another of them uses. Raise a HastewardError if they cannot be listed: ``get repositories`` then
        warns, and ``key rotate`` fails.
        """
        raise NotImplementedError

    @hookspec
    def store_protection(self, run: Execution, request: RepositoryRequest) -> StoreProtection | None:
        """If the repository is in a store that can lock its files, return what checks and renews the locks.

        ``init``, ``prune`` and ``doctor`` ask before they change anything. MUST NOT connect to anything.
        Raise if something that the answer needs is missing, such as a library.
        """
        raise NotImplementedError

    @hookspec
    def configured_retention(self, inputs: Inputs) -> Sequence[ConfiguredRetention]:
        """Return the retention that this machine's configuration sets for the repository to be pruned.

        Called for a prune, with its `inputs`: a job, and each ``--keep`` option that was not given by hand,
        keeps at least as much. If the hook raises, the prune does not begin.
        """
        raise NotImplementedError

    @hookspec
    def cluster_retention(
        self, run: Execution, access: Access, clusters: Callable[[], Sequence[FoundCluster]], by_policy: bool
    ) -> Sequence[ConfiguredRetention]:
        """Return the retention that is declared for the clusters in Kubernetes, which `clusters` lists.

        Called where the prune runs, which may be the Job that mounts a PVC. With `by_policy`, the answers
        alone decide, and clusters that no answer names are left alone: MUST leave out what is suspended or
        uncertain. Otherwise the answers count like those of `configured_retention`, and a `HastewardError`,
        or no answer in 15 seconds, stops the prune. Where answers differ, the most is kept.
        """
        raise NotImplementedError
