"""The hooks with which any plugin adds commands, repositories and hooks, or observes runs."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from hasteward.hookspecs.markers import hookspec

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from hasteward import (
        Execution,
        Inputs,
    )
    from hasteward.domain.events import PhaseStarted
    from hasteward.domain.option import OptionSpec, Value
    from hasteward.domain.run import RunInfo, RunOutcome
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


class PluginHooks:
    """The hooks by which any plugin adds hooks, commands, options, clusters, observers and repositories."""

    @hookspec
    def hookspecs(self) -> tuple[object, ...]:
        """Return the classes or modules with the hooks that this plugin declares, each marked `hookspec`.

        Other plugins can then implement them, and this plugin calls them with `Plugins.collect`. The hooks of
        a subclass of `EngineSpec` are for engines only. A name that is taken keeps this plugin from loading.
        MUST be cheap.
        """
        return ()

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

    @hookspec
    def observers(
        self, options: Mapping[str, Value], log: Callable[[str], None]
    ) -> Mapping[str, ObserverHooks]:
        """Return the observers for one run, by name.

        Called wherever the run was started: on the command line, as a job, in the operator or in the console.
        `options` are the values of the plugin's own options; `log` prints a line with ``--verbose``. Raise
        InvalidInput for a wrong value: the run then does not begin. Any other exception counts as a veto,
        ``hook.plugin``.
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
    def worker(self, run: Any, repositories: tuple[RepositoryRequest, ...]) -> Worker | None:
        """Return a worker that carries out the requests of `run`, the `Execution`, where a PVC is mounted.

        Called when one of the `repositories` of a request is on a PVC that is not mounted here.
        """
        raise NotImplementedError


class ObserverHooks(PluginHooks):
    """The hooks that follow a run from its start to its end."""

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
