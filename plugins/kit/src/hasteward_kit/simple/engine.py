"""The hooks of a simple engine. They import their code when they are called, so that `--help` stays quick."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.domain.capability import Capability, EngineInfo, Right, Unsupported
from hasteward.domain.errors import InvalidInput
from hasteward.domain.option import OptionSpec
from hasteward.hookspecs import hookimpl
from hasteward_kit.contract import EngineSpec
from hasteward_kit.simple.definition import EngineDefinition

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

    from hasteward.domain.check import Check
    from hasteward.domain.cluster import ClusterRef
    from hasteward.domain.report import TriageReport
    from hasteward.domain.snapshots.manifest import Manifest
    from hasteward.ports.context import (
        DumpOptions,
        DumpProof,
        DumpSink,
        EngineContext,
        RestoreOptions,
        RestoreOutcome,
        RestoreSource,
    )
    from hasteward_kit.domain.kept_data import KeptData
    from hasteward_kit.scratch.port import DrillOptions, ScratchServer

_LIST_PODS = Right("list", "", "pods")
_RUN_IN_POD = (_LIST_PODS, Right("get", "", "pods", "exec"), Right("create", "", "pods", "exec"))
_OPTIONS = (
    OptionSpec(
        "pod", "Name or app label of the pod, if it differs from the cluster name (-c).", metavar="NAME"
    ),
    OptionSpec("container", "Container in the pod, if it has several.", metavar="NAME"),
    OptionSpec(
        "upload_dir",
        "Directory next to the database that holds a dump to check or load it. Default: /var/tmp.",
        metavar="/DIR",
        form="/.*",
    ),
)
#: the shell needs these variables for itself
_SHELL_VARIABLES = frozenset({"path", "home", "ifs", "pwd", "uid", "user", "shell", "lang"})


class SimpleEngine(EngineDefinition, EngineSpec):
    """The base class of an engine whose database has one command to dump and one to load.

    Set the attributes of `EngineDefinition`. This class supplies the plan, dry run, proof and lock, on a host
    (``--via``) and in a pod. Before a load, it saves the live data in the repository. A subclass can add
    further hooks, or replace these.
    """

    @hookimpl
    def info(self) -> EngineInfo:
        """Describe the engine. Raises InvalidInput if a required attribute is not set."""
        required = {"name": self.name, "dump_command": self.dump_command, "load_command": self.load_command}
        for attribute, value in required.items():
            if not isinstance(value, str) or not value.strip():  # type: ignore[redundant-expr]  # authors may not use mypy
                raise InvalidInput(f"{type(self).__name__}.{attribute} must be set to a string")
        if not self.dump_file.strip(".") or "/" in self.dump_file:
            raise InvalidInput(f"{type(self).__name__}.dump_file must be a file name without a directory")
        lacking = {}
        if not self.health_command and type(self).triage is SimpleEngine.triage:
            lacking[Capability.TRIAGE] = Unsupported("it has no health_command")
        if not self.check_command and type(self).drill is SimpleEngine.drill:
            lacking[Capability.DRILL] = Unsupported("it has no check_command")
        in_pod = (Capability.TRIAGE, Capability.DUMP, Capability.RESTORE, Capability.CHECKS)
        return EngineInfo(
            name=self.name,
            title=type(self).__name__,
            dump_file=self.dump_file,
            dump_format=f"{self.name}-1",
            capabilities=lacking,
            rights={**dict.fromkeys(in_pod, _RUN_IN_POD), Capability.DRILL: (_LIST_PODS,)},
            via=True,
            locks=True,
            ignores=frozenset(
                {"as_superuser", "skip_broken", "restore_sessions", "heal_timeout", "delete_timeout"}
            ),
        )

    @hookimpl
    def options(self) -> tuple[OptionSpec, ...]:
        """Return the `variables`, and the options that every simple engine has."""
        for option in self.variables:
            if option.name in _SHELL_VARIABLES:
                raise InvalidInput(f"option {option.name!r} would replace the shell's ${option.name.upper()}")
        return (*self.variables, *_OPTIONS)

    @hookimpl
    def triage(self, context: EngineContext, cluster: ClusterRef) -> TriageReport:
        """Run `health_command`."""
        from hasteward_kit.simple.health import triage

        return triage(self, context, cluster)

    @hookimpl
    def checks(self, context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
        """Check for ``doctor`` that the server is healthy, and that a dump can be uploaded."""
        from hasteward_kit.simple.health import checks

        return tuple(checks(self, context, cluster))

    @hookimpl
    def dump(
        self, context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions
    ) -> DumpProof:
        """Save the output of `dump_command`, and run `check_command` on it."""
        from hasteward_kit.simple.dump import dump

        return dump(self, context, cluster, sink, options)

    @hookimpl
    def restore(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
    ) -> RestoreOutcome:
        """Upload and check the dump, back up the live data, and run `load_command`."""
        from hasteward_kit.simple.restore import restore

        return restore(self, context, cluster, source, options)

    @hookimpl
    def drill(
        self, context: EngineContext, cluster: ClusterRef, manifest: Manifest, options: DrillOptions
    ) -> AbstractContextManager[ScratchServer | None]:
        """Provide a place in which ``verify`` runs `check_command`."""
        from hasteward_kit.simple.drill import drill

        return drill(self, context, cluster, manifest, options)

    @hookimpl
    def kept(self, context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
        """List what an interrupted restore has left: its upload, and its mark."""
        from hasteward_kit.simple.leftovers import list_leftovers

        return list_leftovers(self, context, cluster)

    @hookimpl
    def discard(self, context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]) -> None:
        """Remove the upload or the mark of an interrupted restore."""
        from hasteward_kit.simple.leftovers import discard

        discard(self, context, cluster, chosen)
