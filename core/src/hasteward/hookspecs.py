"""The hooks that core calls in plugins. These docstrings are the reference manual.

An engine is a subclass of `EngineSpec` whose hook methods are marked with `hookimpl`; subclassing lets a type
checker compare the signatures. It is registered in the entry-point group ``hasteward.engines`` under the name
that `EngineInfo.name` gives. Core calls a hook only on the engine that the cluster belongs to, never on all
engines, and nothing may wrap it. Arguments are passed by name; they may be added, but are never renamed or
removed. An implementation names only those that it needs (a type checker objects to that in a subclass, and
subclassing is optional).

Any other plugin (group ``hasteward.plugins``) is a module with hook functions, or subclasses `ObserverSpec`.
It can add commands and options, and observe runs; hasteward's own features do the same. Core calls the hooks
of each observer in a thread of its own, one at a time. If a hook raises or times out, core emits a warning;
the run and its result are not affected. Only `before_run` can stop a run.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import pluggy

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence
    from contextlib import AbstractContextManager
    from datetime import datetime

    from hasteward import (
        ClusterRequest,
        Evidence,
        Execution,
        Inputs,
        Listings,
        Message,
        NamedRepository,
        Promises,
    )
    from hasteward.domain.capability import DumpLayout, EngineInfo
    from hasteward.domain.check import Check
    from hasteward.domain.cluster import ClusterRef
    from hasteward.domain.container import Container, ContainerUse
    from hasteward.domain.contents import Contents
    from hasteward.domain.events import PhaseStarted
    from hasteward.domain.identity import Identity
    from hasteward.domain.kept import KeptData
    from hasteward.domain.manifest import Manifest
    from hasteward.domain.option import OptionSpec, Value
    from hasteward.domain.reading import Reading
    from hasteward.domain.repair import RepairPlan, Target
    from hasteward.domain.report import TriageReport
    from hasteward.domain.retention_policy import ConfiguredRetention
    from hasteward.domain.run import RunInfo, RunOutcome, RunPart
    from hasteward.ports.comparison import CompareOptions, RowComparison
    from hasteward.ports.context import (
        Captures,
        DumpOptions,
        DumpProof,
        DumpSink,
        EngineContext,
        ExportOptions,
        HealRequest,
        NativeOutcome,
        PutBack,
        RestoreOptions,
        RestoreOutcome,
        RestoreSource,
    )
    from hasteward.ports.discovery import FoundCluster, LocalCluster, NamedCluster
    from hasteward.ports.drill import DrillOptions, ScratchServer
    from hasteward.ports.kubernetes import Kubernetes
    from hasteward.ports.protection import StoreProtection
    from hasteward.ports.recovery import LoggedChange, PlannedRecovery, RecoveryOptions, RecoveryWindow
    from hasteward.ports.request import Access, RepositoryRequest, Worker

PROJECT = "hasteward"
ENGINE_GROUP = "hasteward.engines"
PLUGIN_GROUP = "hasteward.plugins"

hookspec = pluggy.HookspecMarker(PROJECT)
#: The decorator that marks a function or method as the hook of its name. Without it, the hook is not called.
hookimpl = pluggy.HookimplMarker(PROJECT)


@dataclass(frozen=True, slots=True)
class CommandSpec:
    """A command that a plugin adds. `name` is one word, or a group and a word: ``get runs``.

    `target` (``module:name``) names its `Command`, which is imported only when it is used. `help` is its line
    in ``hasteward --help``, below the heading `section`. With ``observed=True``, observers are informed of
    its runs. It can also be called by its `aliases`, which have as many words, and is suggested to whoever
    types one of `suggest_for`. `context` and `details` belong to older forms, whose target is a function.
    """

    name: str
    help: str
    target: str
    context: bool = False
    details: str = ""
    observed: bool = False
    section: str = "Other commands"
    aliases: tuple[str, ...] = ()
    suggest_for: tuple[str, ...] = ()
    #: commands of one name become one if each has a mode: the flag that chooses it, as in ``serve --local``,
    #: or "" for the first
    mode: str | None = None
    #: whether this observed command deletes something for good. It is then refused while an installed plugin
    #: cannot be loaded, because that plugin might have vetoed it.
    deletes: bool = False


class PluginSpec:
    """Hooks that any plugin may implement. It may leave out arguments that it does not need."""

    @hookspec
    def commands(self) -> tuple[CommandSpec, ...]:
        """Commands to add. MUST be cheap: core calls it whenever it prints ``--help``.

        A command whose name is taken is left out, and ``hasteward plugins`` and ``doctor`` report it.
        """
        return ()

    @hookspec
    def options(self) -> tuple[OptionSpec, ...]:
        """Options to add to commands: those of an engine to every command on one of its clusters, those of
        another plugin to every observed command. MUST be cheap.

        Core resolves each option (flag, environment variable, configuration file, default) and converts it to
        the declared kind. The hooks of an engine find them in ``context.options``. The engine checks how the
        values combine, and raises InvalidInput before it changes anything.
        """
        return ()

    @hookspec
    def observers(
        self, options: Mapping[str, Value], log: Callable[[str], None]
    ) -> Mapping[str, ObserverSpec]:
        """Observers for one run, by name, wherever it was started: on the command line, as a job, in the
        operator or in the console. `options` are the values of the plugin's own options; `log` prints a line
        with ``--verbose``. Raise InvalidInput for a wrong value: the run then does not begin. Any other
        exception counts as a veto, ``hook.plugin``.
        """
        raise NotImplementedError

    @hookspec
    def send(self, url: str, message: Message, seconds: float) -> bool:
        """Send a message of a host or of the operator within `seconds`, if `url` is one of this plugin's;
        else return False. Installed plugins are asked before ours. Raise RunFailed, without the URL: it is a
        secret.
        """
        raise NotImplementedError

    @hookspec
    def probe(self, url: str, seconds: float) -> str | None:
        """Say why the server of `url` would take no message now: "" if it answers within `seconds`, and None
        if this plugin cannot tell. ``config init``, ``timer install`` and ``doctor`` warn with the text.

        MUST NOT send a message, raise, or return the URL.
        """
        raise NotImplementedError

    @hookspec
    def remind(self, inputs: Inputs, standing: frozenset[str], parts: Sequence[RunPart] = ()) -> None:
        """Tell again what is still wrong. If ``notify`` is set, it is called whenever the timer or ``serve
        --local`` finds no job due. `standing` is as in `RunOutcome`. Once an hour, `parts` has what ``get
        status`` reports about this host. MUST be cheap, and MUST NOT raise.
        """
        raise NotImplementedError

    @hookspec
    def named_clusters(self, inputs: Inputs) -> Iterable[NamedCluster]:
        """Clusters that ``--cluster``, jobs and the console know by name, as those of the configuration file.
        `inputs.settings` has the options of plugins. Called for every command that names a cluster.
        """
        raise NotImplementedError

    @hookspec
    def repository(self, location: str) -> Callable[[Kubernetes, Access], RepositoryRequest] | None:
        """Give repositories a name. If `location`, such as ``kubernetes:near``, is a name of this plugin,
        return the function that looks up its address, password and credentials. MUST be cheap.

        Core asks only about locations with a scheme that restic does not know.
        """
        raise NotImplementedError

    @hookspec
    def repositories(self, run: Execution, access: Access) -> tuple[NamedRepository, ...]:
        """All repositories that have a name of this plugin. ``get repositories`` lists them, and ``key
        rotate`` does not replace a password in a Secret that another of them uses.

        Raise a HastewardError if they cannot be listed: the first command then warns, the second fails.
        """
        raise NotImplementedError

    @hookspec
    def cluster_repositories(self, run: Execution, access: Access, cluster: FoundCluster) -> Sequence[str]:
        """Return the repositories of a cluster's policy, as values of ``--backups-path``. Called when a
        command needs a repository for a cluster in Kubernetes and none is set; it then uses the first.

        MUST NOT open a repository. Raise a HastewardError if the policy cannot be read.
        """
        raise NotImplementedError

    @hookspec
    def repository_missing(self, request: RepositoryRequest) -> str | None:
        """Called when no repository, or another one, is at a location. Return a hint on how to get the old
        one back, if there is a way. ``init`` then refuses to create a new one in its place.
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
        """What is configured on this machine to be kept in the repository of a prune with these `inputs`.

        Called for a prune by hand: each ``--keep`` option that was not given keeps at least as much. If the
        hook raises, the prune does not begin.
        """
        raise NotImplementedError

    @hookspec
    def cluster_retention(
        self, run: Execution, access: Access, clusters: Callable[[], Sequence[FoundCluster]], by_policy: bool
    ) -> Sequence[ConfiguredRetention]:
        """What is declared to be kept of the clusters in Kubernetes, which `clusters` lists. Called where the
        prune runs, which may be the Job of a claim.

        With `by_policy`, the answers alone decide, and clusters that none names are left alone: MUST leave
        out what is suspended or uncertain. Otherwise they count like those of `configured_retention`, and a
        `HastewardError`, or no answer in 15 seconds, is a warning. Where answers differ, the most is kept.
        """
        raise NotImplementedError

    @hookspec
    def worker(self, run: Any, repositories: tuple[RepositoryRequest, ...]) -> Worker | None:
        """Called when one of the `repositories` of a request is on a claim that is not mounted here. Return
        what carries out the requests of `run`, the `Execution`, where it is mounted.
        """
        raise NotImplementedError

    @hookspec
    def promises(self, run: Execution, access: Access, clusters: tuple[FoundCluster, ...]) -> Promises:
        """What this plugin has promised for the `clusters` that ``get status`` has found, and which of its
        promises are broken. MUST NOT change anything. An error fails the command.
        """
        raise NotImplementedError

    @hookspec
    def evidence(self, inputs: Inputs, listings: Listings) -> Iterable[Evidence]:
        """What this plugin knows of this machine and its clusters, for the verdict of ``get status``.
        `listings` reads each repository once for all who ask. MUST NOT change anything. An error fails the
        command.
        """
        raise NotImplementedError

    @hookspec
    def restore_guard(self, run: Execution, cluster: ClusterRequest, owner: str) -> Callable[[], None] | None:
        """Called before ``restore`` or ``undo`` plans, also in a dry run. `owner` is the value of
        ``--object``, or "". Return a function to be called before each step in which a restore, or the undo
        of one, replaces live data; it may be called often, and from several threads.

        Both raise `Refused` to stop the run. Unlike in `before_run`, any other error stops it too.
        """
        raise NotImplementedError


class ObserverSpec(PluginSpec):
    """Hooks of a plugin that observes runs, for audit, metrics or notifications."""

    #: set it in an observer that `observers` returns, to leave out the runs that are `part_of` something else
    whole_runs_only = False

    @property
    def patience(self) -> float:
        """The seconds that core waits for a hook of an observer that `observers` has returned."""
        return 10.0

    @hookspec
    def before_run(self, run: RunInfo) -> None:
        """Called before a run changes anything or takes the cluster's Lease. Raise `Refused` to veto the run.

        This is the only hook that the run waits for, for at most ten seconds. After a timeout or any other
        error core emits a warning and the run continues. In a dry run `run.dry_run` is True, and the hook
        MUST NOT have side effects.

        While the plugin cannot be loaded, commands that delete for good are refused, and others warn.
        """

    @hookspec
    def run_started(self, run: RunInfo) -> None:
        """Called when no observer has vetoed the run and the work begins. The run does not wait for it."""

    @hookspec
    def phase(self, run: RunInfo, event: PhaseStarted) -> None:
        """Called when a named phase of the run begins. The run does not wait for it."""

    @hookspec
    def event(self, run: RunInfo, line: str) -> None:
        """Called for every event, with its line of ``--output jsonl``, without secrets; for progress at most
        once a second. The run does not wait for it.
        """

    @hookspec
    def run_finished(self, run: RunInfo, outcome: RunOutcome) -> None:
        """Called when a run has ended: with success, an error, a veto or an interruption.

        Called once for every run that `before_run` was called for, unless the process was killed. Core then
        waits up to ten seconds in total for all outstanding calls. MUST NOT try to change the outcome.
        """


class EngineSpec(PluginSpec):
    """Hooks of an engine. Core reports a hook that is not implemented as unsupported."""

    @hookspec
    def info(self) -> EngineInfo:
        """Describe the engine: its name, the rights it needs, and how it stores dumps. MUST be cheap and MUST
        NOT connect to anything.
        """
        raise NotImplementedError

    @hookspec
    def layout(self, options: Mapping[str, Value]) -> DumpLayout:
        """File name and format of a dump, if they depend on the options. Otherwise core takes them from
        `info`.

        MUST NOT connect to anything. Raises InvalidInput if the options leave the format open.
        """
        raise NotImplementedError

    @hookspec
    def identify(self, context: EngineContext, cluster: ClusterRef) -> Identity | None:
        """Return identifiers that only this cluster has, and whether its server holds user data.

        Names do not identify a cluster: two clusters can have the same name and back up to the same
        repository. Core stores the identifiers with every snapshot, and `latest` then means the newest
        snapshot of this cluster. An identifier MUST be the same on every member, MUST NOT change as long as
        the data exists, and MUST NOT occur in another cluster. Return two kinds if you can: one that matches
        is enough.

        MUST NOT change anything or need more rights than `dump` and `restore`. Leave out identifiers that
        cannot be read. If the server does not answer, `data` MUST be Unread, never Known(False). Data that an
        earlier restore kept or loaded only in part is not user data. Return None if nothing tells this
        cluster from others. Optional: without this hook, `latest` means the newest snapshot with the
        cluster's name.
        """
        raise NotImplementedError

    @hookspec
    def discover(self, context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
        """List the clusters of this engine in `namespace`, or in all namespaces if it is "".

        ``hasteward get status`` triages all of them, and ``hasteward doctor`` runs `checks` on them. MUST NOT
        change anything. An empty result means that no cluster exists, so a list that could not be read MUST
        be Unread, or Forbidden if the right is missing; `list_clusters` does this. Optional: without this
        hook, users have to name their clusters.
        """
        raise NotImplementedError

    @hookspec
    def survey(self, directories: tuple[str, ...]) -> tuple[LocalCluster, ...]:
        """List the servers of this engine that run on this machine: for ``hasteward config init``, and to
        name those that no backup covers. MUST be cheap.

        `directories` are those that the user wants backed up; an engine that saves directories lists them
        too. MUST NOT change anything or log in: core calls `checks` on each. Optional.
        """
        raise NotImplementedError

    @hookspec
    def in_container(self, container: Container) -> ContainerUse | None:
        """Say how to back up a container of Docker or podman through ``--via``; None if it holds nothing for
        this engine. Core asks about every container, and uses those that have opted in by their label.

        MUST NOT connect to anything. Labels are data: none may become a command, or a path or address on this
        machine. Raises InvalidInput for one that is wrong. Optional.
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
    def checks(self, context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
        """Check that everything needed to back up, restore and repair the cluster is in place.

        ``hasteward doctor`` prints the result. Examples: the database's operator, Secrets, programs in the
        pods, free space, settings that would prevent a repair. Whether the cluster is healthy is the job of
        `triage`. MUST NOT change anything or need more rights than `triage` and `dump`. A check that could
        not be made MUST be `Verdict.SKIPPED`, with the reason. Optional.
        """
        raise NotImplementedError

    @hookspec
    def triage(self, context: EngineContext, cluster: ClusterRef) -> TriageReport:
        """Report the cluster's health, with the evidence.

        MUST NOT change anything: it reads through the API and exec. A read that fails is `Unread`, and can
        only make the verdict undeterminable. ``context.depth`` limits what it may do: plain triage creates
        nothing; a deep one may run read-only helper pods on volumes that no pod uses. If the engine supports
        `plan`, the report MUST contain what the gates of a repair check: `ordinal`, `remediation`, `reason`
        and `branch` of every assessment, and `newest`, `primaries` and `donors`. Raises InvalidInput if the
        cluster does not exist.
        """
        raise NotImplementedError

    @hookspec
    def plan(
        self, context: EngineContext, cluster: ClusterRef, report: TriageReport, targets: tuple[Target, ...]
    ) -> RepairPlan:
        """Plan the acts that repair `targets`, the members that have passed all gates.

        MUST NOT change anything. Everything it needs is in `report`; `report.evidence` is what the engine's
        own `triage` put there. Every act is declared reversible or forward-only. If a target has `capture`
        set, there MUST be an act of kind ``capture`` after the act that proves the member's server stopped,
        and before any forward-only act.
        """
        raise NotImplementedError

    @hookspec
    def plan_stop(self, context: EngineContext, cluster: ClusterRef, report: TriageReport) -> RepairPlan:
        """Plan how to stop the members whose data can be read only while their server is down
        (``--deep=stop``). `report` is the result of a deep triage.

        MUST NOT change anything. Every act MUST be reversible: core calls `heal` to stop the members,
        `triage` to read their data, and `heal` again to undo the acts. MUST NOT stop the primary. Returns a
        plan without treatments if there is no member to stop, and raises Refused if stopping one would be
        unsafe.
        """
        raise NotImplementedError

    @hookspec
    def heal(self, context: EngineContext, cluster: ClusterRef, order: HealRequest) -> None:
        """Execute the acts in ``order.journal``, or undo them. `hasteward.walk` does this, given a handler
        for each kind of act.

        A process that is dead may have begun an act already, so every act MUST be idempotent. Before an act
        that destroys data, the engine MUST check that the preconditions still hold and MUST call
        ``context.check_lease()``. Let errors propagate: core reports what remains to be done.
        """
        raise NotImplementedError

    @hookspec
    def dump(
        self, context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions
    ) -> DumpProof:
        """Write a complete dump to `sink` and return its proof.

        MUST call ``context.approve(plan)`` before the first byte, and return a proof with
        ``planned_only=True`` if the answer is False. MUST NOT write to any file system in the pod. Every
        section MUST be proven before the hook returns (digest computed next to the database, exit status, end
        marker); if one is not, the hook raises. After SourceLost, core drops what was written and calls the
        hook again with a new sink, unless the user has named the member.
        """
        raise NotImplementedError

    @hookspec
    def capture(self, context: EngineContext, cluster: ClusterRef, captures: Captures, instance: int) -> None:
        """Save the files of one member whose server is not running, with `captures`. `instance` is its
        ordinal.

        Core calls it if `dump` was asked for this member and raised an error with the code
        ``dump.member_unread``: a server that is down cannot be dumped, but may hold commits that no other
        member has. MUST call ``context.approve(plan)`` first and save nothing if the answer is False. MUST
        NOT stop a server or change the files, and MUST raise if a server has used them in the meantime.
        """
        raise NotImplementedError

    @hookspec
    def restore(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
    ) -> RestoreOutcome:
        """Replace the cluster's data with the data of `source`, and keep the replaced data.

        MUST check every gate and then call ``context.approve(plan)`` before it changes anything. The live
        data MUST be replaced in one atomic step, after the digests of all sections were compared in the pod.
        If the process is killed at any point, either the old or the new data MUST be live, and the next
        restore removes what is left over. In the plan's `gives_up`, what differs from one run to the next (a
        size, the name of the kept data) follows an opening parenthesis; ``--confirm`` is bound to the rest.

        Others act after a kill, and while the plan waits for its confirmation. So look again before anything
        is dropped, and drop only what has a name of ours. What has a user's name is the user's, also if a
        killed restore made it: it is replaced only by a plan that gives it up, and then kept. Every restore
        SHOULD be recorded at its target, with `Restores` and `Plan.after`.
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
    def extract(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, sink: DumpSink
    ) -> DumpProof:
        """Make a dump, like `dump` does, from the files of a member that a repair has captured.

        `source` is a proven capture, in the format of `EngineInfo.capture`. MUST call
        ``context.approve(plan)`` before it creates anything, and return ``planned_only=True`` if the answer
        is False. It starts a temporary scratch server on the files, which MUST NOT connect to anything (no
        archiving, replication or scheduled jobs), MUST NOT be reachable by the database's clients, and MUST
        be removed in every case. The members of the cluster are not touched. Sections are proven as in
        `dump`.
        """
        raise NotImplementedError

    @hookspec
    def recover(
        self, context: EngineContext, cluster: ClusterRef, options: RecoveryOptions
    ) -> PlannedRecovery:
        """Plan how a scratch server gets the data of a past moment, from the logs that the database keeps.

        The hook itself MUST NOT change anything. Its `start` runs without the cluster's Lease, and MUST NOT
        change the cluster's data. The server MUST NOT touch anything outside itself (archiving, replication,
        subscriptions, events, jobs, paths). Unless it is kept, it MUST be removed at the end, or after a kill
        by the next recovery. Both raise Refused if the logs do not lead to exactly that moment, and core then
        names the nearest backup; Untried if the server's surroundings are at fault. A refusal that would stop
        any restore has a code that begins with ``restore.``, and names no backup. Optional.
        """
        raise NotImplementedError

    @hookspec
    def recovery_window(
        self, context: EngineContext, cluster: ClusterRef, options: RecoveryOptions
    ) -> RecoveryWindow | None:
        """Say from when to when `recover` can work, for ``hasteward triage`` and ``doctor``.

        MUST NOT change anything, and MUST be quick: it need not read the logs. Return None if this kind of
        data has no logs. Raise Refused if there is no window, with what to do as the hint; its code is
        ``recovery.off`` if the logs are not switched on. Optional.
        """
        raise NotImplementedError

    @hookspec
    def changes(
        self, context: EngineContext, cluster: ClusterRef, since: datetime, rows: int
    ) -> tuple[LoggedChange, ...]:
        """List the transactions `since` then that dropped or truncated something, or updated or deleted at
        least so many `rows` of a table, oldest first. `recover` MUST take their ids.

        MUST NOT change anything, and MUST NOT give out the content of a row. Optional.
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

        MUST only read the live server, with the rights of `dump`, and MUST NOT execute anything from a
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
        """
        raise NotImplementedError

    @hookspec
    def kept(self, context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
        """List what restores and undos have left in the cluster, for ``hasteward get kept``.

        MUST NOT change anything or need more rights than `restore`. MUST raise if the list cannot be read.
        Optional.
        """
        raise NotImplementedError

    @hookspec
    def kept_in_use(
        self, context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]
    ) -> Mapping[str, str]:
        """Tell which of the replaced data in `chosen` is open, or was written to after it was set aside.

        Returns a reason by name, such as "it is open in sqlite3 (process 812)". ``hasteward discard`` asks
        before and after its plan is confirmed, and skips that data unless it is forced. MUST NOT change
        anything, and MUST NOT report data that was merely read. Optional.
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
