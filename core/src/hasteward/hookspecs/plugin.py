"""The hooks with which any plugin adds commands, repositories and status, or observes runs."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from hasteward.hookspecs.markers import hookspec

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from hasteward import (
        ClusterRequest,
        Evidence,
        Execution,
        Inputs,
        Listings,
        LogJob,
        Message,
        NamedRepository,
        Promises,
        StoreProtection,
    )
    from hasteward.domain.backups.retention_policy import ConfiguredRetention
    from hasteward.domain.events import PhaseStarted
    from hasteward.domain.option import OptionSpec, Value
    from hasteward.domain.run import RunInfo, RunOutcome, RunPart
    from hasteward.ports.context import Reporter
    from hasteward.ports.discovery import FoundCluster, NamedCluster
    from hasteward.ports.kubernetes import Kubernetes
    from hasteward.ports.request import Access, RepositoryRequest, Worker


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
    #: with `context`: complete command lines for its ``--help``
    examples: tuple[str, ...] = ()
    #: whether only hasteward itself runs it, so that only ``hasteward --help-all`` lists it
    internal: bool = False


class PluginSpec:
    """Hooks that any plugin may implement. It may leave out arguments that it does not need."""

    @hookspec
    def hookspecs(self) -> tuple[object, ...]:
        """Return the classes or modules with the hooks that this plugin declares, each marked `hookspec`.

        Other plugins can then implement them, and this plugin calls them with `Plugins.collect`. The hooks of
        a subclass of `EngineSpec` are for engines only. A name that is taken keeps this plugin from loading.
        MUST be cheap.
        """
        return ()

    # The command line

    @hookspec
    def commands(self) -> tuple[CommandSpec, ...]:
        """Return the commands to add. MUST be cheap: core calls it whenever it prints ``--help``.

        A command whose name is taken is left out, and ``hasteward plugins`` and ``doctor`` report it.
        """
        return ()

    @hookspec
    def options(self) -> tuple[OptionSpec, ...]:
        """Return the options to add to commands. MUST be cheap.

        An engine's options are added to every command on one of its clusters. Another plugin's options are
        added to every observed command.

        Core resolves each option (flag, environment variable, configuration file, default) and converts it to
        the declared kind. The hooks of an engine find them in ``context.options``. The engine checks how the
        values combine, and raises InvalidInput before it changes anything.
        """
        return ()

    @hookspec
    def named_clusters(self, inputs: Inputs) -> Iterable[NamedCluster]:
        """Return further clusters that ``--cluster``, jobs and the console know by name.

        They count like the clusters of the configuration file. `inputs.settings` has the options of plugins.
        Called for every command that names a cluster.
        """
        raise NotImplementedError

    # Observing and guarding runs

    @hookspec
    def observers(
        self, options: Mapping[str, Value], log: Callable[[str], None]
    ) -> Mapping[str, ObserverSpec]:
        """Return the observers for one run, by name.

        Called wherever the run was started: on the command line, as a job, in the operator or in the console.
        `options` are the values of the plugin's own options; `log` prints a line with ``--verbose``. Raise
        InvalidInput for a wrong value: the run then does not begin. Any other exception counts as a veto,
        ``hook.plugin``.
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

    @hookspec
    def restore_reporter(self, run: Execution, cluster: ClusterRequest, owner: str) -> Reporter | None:
        """Called like `restore_guard`. Return a reporter that also gets the events of the engine.

        The engine waits for its `emit`, which MUST NOT raise, and may be called from several threads.
        """
        raise NotImplementedError

    # Notifications

    @hookspec
    def send(self, url: str, message: Message, seconds: float) -> bool:
        """Send a notification to `url` within `seconds`. Return False if this plugin does not handle the URL.

        Installed plugins are asked before the bundled ones. If sending fails, raise RunFailed, and leave the
        URL out of its text: it is a secret.
        """
        raise NotImplementedError

    @hookspec
    def probe(self, url: str, seconds: float) -> str | None:
        """Return why the server of `url` could not take a notification now.

        Return "" if the server answers within `seconds`, and None if this plugin cannot tell. ``config
        init``, ``timer install`` and ``doctor`` warn with the text. MUST NOT send a message, raise, or return
        the URL.
        """
        raise NotImplementedError

    @hookspec
    def remind(self, inputs: Inputs, standing: frozenset[str], parts: Sequence[RunPart] = ()) -> None:
        """Send reminders of the problems that are still open. MUST be cheap, and MUST NOT raise.

        If ``notify`` is set, the hook is called whenever the timer or ``serve --local`` finds no job due.
        `standing` is as in `RunOutcome`. Once an hour, `parts` has what ``get status`` reports about this
        host.
        """
        raise NotImplementedError

    # Repositories

    @hookspec
    def repository(self, location: str) -> Callable[[Kubernetes, Access], RepositoryRequest] | None:
        """Give repositories a name. If `location`, such as ``kubernetes:near``, is a name of this plugin,
        return the function that looks up its address, password and credentials. MUST be cheap.

        Core asks only about locations with a scheme that restic does not know.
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
    def worker(self, run: Any, repositories: tuple[RepositoryRequest, ...]) -> Worker | None:
        """Return a worker that carries out the requests of `run`, the `Execution`, where a PVC is mounted.

        Called when one of the `repositories` of a request is on a PVC that is not mounted here.
        """
        raise NotImplementedError

    @hookspec
    def log_jobs(self, inputs: Inputs) -> Sequence[LogJob]:
        """Return the jobs of this machine that save logs, so that ``doctor`` checks what they need.

        It MUST NOT ask a database, nor raise for an invalid job.
        """
        raise NotImplementedError

    # Retention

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

    # Status

    @hookspec
    def promises(self, run: Execution, access: Access, clusters: tuple[FoundCluster, ...]) -> Promises:
        """Return what this plugin has promised for the `clusters`, and which of its promises are broken.

        Called by ``get status``. MUST NOT change anything. An error fails the command.
        """
        raise NotImplementedError

    @hookspec
    def evidence(self, inputs: Inputs, listings: Listings) -> Iterable[Evidence]:
        """Return the facts about this machine and its clusters that ``get status`` is to judge.

        `listings` reads each repository once for all plugins. MUST NOT change anything. An error fails the
        command.
        """
        raise NotImplementedError


class ObserverSpec(PluginSpec):
    """Hooks of a plugin that observes runs, for audit, metrics or notifications."""

    #: set it in an observer that `observers` returns, to leave out the runs that are `part_of` something else
    whole_runs_only = False
    #: set it in such an observer, to refuse the run if its `before_run` fails or does not finish
    must_approve = False

    @property
    def patience(self) -> float:
        """The seconds that core waits for a hook of an observer that `observers` has returned."""
        return 10.0

    @hookspec
    def before_run(self, run: RunInfo) -> None:
        """Called before a run changes anything or takes the cluster's Lease. Raise `Refused` to veto the run.

        This is the only hook that the run waits for, for at most ten seconds. After a timeout or any other
        error core emits a warning and the run continues, unless the observer has `must_approve`. In a dry run
        `run.dry_run` is True, and the hook MUST NOT have side effects.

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
