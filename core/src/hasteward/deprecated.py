"""The table of modules and names that have moved since a release, and the import hooks that follow it.

Core's rows stand at the end of this file. Core knows no engine, so each engine adds its own rows with
`register_moves`. A row may lead to another row, so an existing row need not change when its target moves.
"""

from __future__ import annotations

import importlib
import sys
from collections.abc import Mapping, Sequence
from functools import partial
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType

#: old module -> the modules that have its names now
_new_modules: dict[str, list[str]] = {}
#: module -> a name that it has lost -> the full path of the new name
_new_names: dict[str, dict[str, str]] = {}
#: the way back, for `released_name`: the full path of a module or name -> its path before its last move
_previous_modules: dict[str, str] = {}
_previous_names: dict[str, str] = {}


def register_moves(
    package: str,
    modules: Mapping[str, str],
    names: Mapping[str, Mapping[str, str]],
    merged: Mapping[str, str] | None = None,
) -> None:
    """Keep old imports from `package` working. Call it in the package's ``__init__.py``.

    `modules` maps each moved module to its new place; ``*`` stands for any module without a row of its own.
    `merged` maps a module to the modules that have absorbed it, separated by spaces. `names` has the names
    that each of today's modules has lost. Paths are relative to `package`, unless a new name begins with
    ``hasteward.``:

    ```python
    register_moves(
        __name__,
        modules={"loader": "restore.loader"},
        names={"restore.loader": {"Target": "RestoreTarget", "quoted": "syntax.quoted"}},
    )
    ```
    """
    for old_module, new_module in modules.items():
        _new_modules[f"{package}.{old_module}"] = [f"{package}.{new_module}"]
        _previous_modules[f"{package}.{new_module}"] = f"{package}.{old_module}"
    for old_module, homes in (merged or {}).items():
        _new_modules[f"{package}.{old_module}"] = [f"{package}.{home}" for home in homes.split()]
    for relative_module, lost_names in names.items():
        module = f"{package}.{relative_module}".removesuffix(".__init__")
        for old_name, new_name in lost_names.items():
            new_path = _full_path(new_name, package, module)
            _new_names.setdefault(module, {})[old_name] = new_path
            _previous_names.setdefault(new_path, f"{module}.{old_name}")


def _full_path(new_name: str, package: str, module: str) -> str:
    """Return the full path of a new name that stands in the row of `module`."""
    if "." not in new_name:
        return f"{module}.{new_name}"
    if new_name.startswith("hasteward."):
        return new_name
    return f"{package}.{new_name}"


def install_finders() -> None:
    """Make Python's import system follow the table."""
    sys.meta_path.insert(0, NameFinder())
    sys.meta_path.append(Finder())


def former_names(module: str) -> list[str]:
    """Return the names that `module` has lost, and that still work."""
    return list(_new_names.get(module, ()))


def moved_name(module: str, name: str) -> object:
    """Return what `name` used to mean in `module`. This is the ``__getattr__`` of modules in the table."""
    new_path = _new_names.get(module, {}).get(name)
    if new_path is not None:
        home, _, attribute = new_path.rpartition(".")
        return getattr(importlib.import_module(home), attribute)
    if not name.startswith("__") and not _is_submodule(module, name):
        # The module has become a package, or was divided.
        for home in _new_modules.get(module, ()):
            new_module = importlib.import_module(home)
            if hasattr(new_module, name):
                return getattr(new_module, name)
    raise AttributeError(f"module {module!r} has no attribute {name!r}")


def _is_submodule(package: str, name: str) -> bool:
    """Whether `name` is a module in `package`. Python asks ``__getattr__`` before it imports one."""
    folders = vars(sys.modules[package]).get("__path__", [])
    return PathFinder.find_spec(f"{package}.{name}", folders) is not None


def homes_of(old: str) -> list[str]:
    """Return the modules that now have the names of the module `old`; an empty list if it has not moved."""
    if old in _new_modules:
        return _new_modules[old]
    package, _, module = old.rpartition(".")
    return [home.replace("*", module) for home in _new_modules.get(f"{package}.*", ())]


def released_name(kind: type) -> str:
    """Return ``module:name`` of a class, with all its moves since release 4866807c undone."""
    module = kind.__module__
    name = kind.__qualname__
    while previous_path := _previous_names.get(f"{module}.{name}"):
        module, _, name = previous_path.rpartition(".")
    while previous_module := _previous_module(module):
        module = previous_module
    return f"{module}:{name}"


def _previous_module(module: str) -> str | None:
    """Return the name that a module had before its last move, or None if it has not moved."""
    if module in _previous_modules:
        return _previous_modules[module]
    package, _, last_part = module.rpartition(".")
    if f"{package}.*" in _previous_modules:
        return _previous_modules[f"{package}.*"].replace("*", last_part)
    return None


class NameFinder:
    """Gives a ``__getattr__`` to existing modules that have lost names. It is the first of the finders."""

    def find_spec(self, name: str, path: Sequence[str] | None, *_: object) -> ModuleSpec | None:
        """Return the ordinary spec of such a module, with a loader that adds the ``__getattr__``."""
        if name not in _new_names and name not in _new_modules:
            return None
        spec = PathFinder.find_spec(name, path)
        # Without a loader it is a folder that a move has left behind, with nothing but `__pycache__`.
        if spec is None or spec.loader is None:
            return None
        spec.loader.create_module = _module_with_old_names  # type: ignore[method-assign]  # one loader per module
        return spec


def _module_with_old_names(spec: ModuleSpec) -> ModuleType:
    """Create an empty module that looks up missing names in the table."""
    module = ModuleType(spec.name)
    vars(module)["__getattr__"] = partial(moved_name, spec.name)
    return module


class Finder:
    """Imports old modules. As the last of the finders, it is asked only for modules that are gone."""

    def find_spec(self, name: str, *_: object) -> ModuleSpec | None:
        """Return the spec of an old module or package, with its new modules as the loader's state."""
        is_package = any(old_module.startswith(f"{name}.") for old_module in _new_modules)
        if is_package:
            homes = _homes_of_package(name)
        else:
            homes = homes_of(name)
            if not homes or not all(_exists(home) for home in homes):
                return None
        return ModuleSpec(name, self, loader_state=homes, is_package=is_package)  # type: ignore[arg-type]  # no load_module

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        """Create the empty module that `exec_module` replaces or fills."""
        return _module_with_old_names(spec)

    def exec_module(self, module: ModuleType) -> None:
        """Replace the old module by its new one, or fill it with the names of its new modules.

        A package is never replaced: its modules would be loaded a second time, under their old names. Nor is
        a module with rows of its own for lost names, since it needs its own ``__getattr__``.
        """
        homes = [importlib.import_module(home) for home in getattr(module.__spec__, "loader_state", ())]
        is_package = hasattr(module, "__path__")
        if len(homes) == 1 and not is_package and module.__name__ not in _new_names:
            sys.modules[module.__name__] = homes[0]
            return
        lost_names = former_names(module.__name__)
        for home in reversed(homes):
            for name, value in vars(home).items():
                if not name.startswith("__") and name not in lost_names:
                    setattr(module, name, value)


def _homes_of_package(package: str) -> list[str]:
    """Return the new place of a package that has moved as a whole; an empty list if it was dissolved."""
    if package in _new_modules:
        return _new_modules[package]
    patterns = _new_modules.get(f"{package}.*", ())
    return [pattern.removesuffix(".*") for pattern in patterns if pattern.endswith(".*")]


def _exists(module: str) -> bool:
    """Whether a module can be imported. A row with ``*`` also matches names that never existed."""
    from importlib.util import find_spec

    try:
        return find_spec(module) is not None
    except ModuleNotFoundError:  # its package is missing
        return False


def _register_core() -> None:
    """Put core's own rows into the table."""
    register_moves("hasteward", modules=MOVED, names=MOVED_NAMES, merged=MERGED)
    for old_path, new_path in RENAMED.items():
        module, _, old_name = old_path.rpartition(".")
        todays_module = _new_modules.get(module, [module])[0]
        _new_names.setdefault(todays_module, {})[old_name] = new_path


#: Renamed classes that ``hasteward engines`` points out to the author of an engine: old and new full name.
RENAMED = {
    "hasteward.Order": "hasteward.HealRequest",
    "hasteward.Quarters": "hasteward.ScratchLocation",
    "hasteward.Thing": "hasteward.DumpObject",
    "hasteward.builtin.check.damage.Lack": "hasteward.builtin.check.damage.DamagedPart",
    "hasteward.builtin.copy.rules.Lack": "hasteward.builtin.copy.rules.MissingBackup",
    "hasteward.builtin.operator.policies.rules.Upkeep": (
        "hasteward.builtin.operator.policies.rules.Maintenance"
    ),
    "hasteward.domain.identity.Kinship": "hasteward.domain.identity.IdentityMatch",
    "hasteward.domain.inventory.Thing": "hasteward.DumpObject",
    "hasteward.kit.scratch.Quarters": "hasteward.ScratchLocation",
    "hasteward.kit.steps.Deed": "hasteward.StepHandler",
    "hasteward.kit.steps.Deeds": "hasteward.kit.steps.StepHandlers",
    "hasteward.ports.context.Order": "hasteward.HealRequest",
}
#: Modules that were merged into others. Moves before release 4866807c are here too, so that `released_name`
#: does not undo them.
MERGED = {
    "adapters.notices.http": "builtin.notices.http",
    "adapters.notices.programs": "app.hook_programs",
    "adapters.restic.affected": "builtin.check.affected",
    "adapters.restic.check": "builtin.check.restic",
    "adapters.restic.copy": "builtin.copy.restic",
    "adapters.restic.keys": "builtin.keys.restic",
    "adapters.restic.mount": "builtin.mount.restic",
    "adapters.restic.password_places": "builtin.keys.password_places",
    "adapters.restic.prune": "builtin.prune.restic",
    "adapters.restic.stats": "builtin.stats.restic",
    "adapters.restic.strays": "builtin.s3.strays",
    "adapters.restic.undelivered": "builtin.check.undelivered",
    "adapters.stores.client": "builtin.s3.client",
    "adapters.stores.s3": "builtin.s3.bucket",
    "adapters.stores.trust": "builtin.s3.trust",
    "app.*": "builtin.*.request",
    "app.broken": "builtin.operator.policies.broken",
    "app.check_memory": "builtin.check.memory",
    "app.cluster_policy": "builtin.operator.policies.cluster_policy",
    "app.immutable": "builtin.s3.immutable",
    "app.lost": "builtin.s3.lost",
    "app.observers": "builtin.notices.configured",
    "app.old_names": "builtin.engines.old_names",
    "app.promises": "builtin.operator.policies.promises",
    "app.readiness": "builtin.doctor.readiness",
    "app.recover": "builtin.s3.request",
    "app.request": "ports.request",
    "app.resources.kinds": "builtin.operator.policies.kinds",
    "app.resources.models": "builtin.operator.policies.models",
    "app.resources.objects": "builtin.operator.policies.objects",
    "app.resources.policies": "builtin.operator.policies.reading",
    "app.resources.repository": "builtin.operator.policies.repository",
    "app.retentions": "builtin.prune.retentions",
    "app.verdict": "builtin.triage.verdict",
    "cli.answer": "cli.command",
    "cli.commands.*": "builtin.*.command",
    "cli.commands.completion": "builtin.about.completion",
    "cli.commands.config": "builtin.about.config",
    "cli.commands.get_backups": "builtin.backups.command",
    "cli.commands.get_policies": "builtin.operator.policies.command",
    "cli.commands.get_repositories": "builtin.repositories.command",
    "cli.commands.get_status": "builtin.status.command",
    "cli.commands.key_add": "builtin.keys.add",
    "cli.commands.key_list": "builtin.keys.list",
    "cli.commands.key_remove": "builtin.keys.remove",
    "cli.commands.key_rotate": "builtin.keys.rotate",
    "cli.commands.recover": "builtin.s3.command",
    "cli.commands.run": "builtin.hosts.jobs.command",
    "cli.commands.serve": "builtin.operator.command",
    "cli.commands.version": "builtin.about.version",
    "cli.jobs": "builtin.hosts.jobs.tables",
    "cli.render.*": "builtin.*.text",
    "cli.requests": "cli.inputs",
    "cli.settings": "cli.legacy",
    "cli.shared.machine": "cli.legacy",
    "cli.verb": "cli.legacy cli.command cli.shared config.setting",
    "cli.verbs": "cli.legacy",
    "config.settings": "cli.legacy config.setting",
    "domain.copying": "builtin.copy.rules",
    "domain.damage": "builtin.check.damage",
    "domain.difference": "builtin.diff.rules",
    "domain.growth": "builtin.stats.rules",
    "domain.policy": "builtin.operator.policies.rules",
    "domain.promise": "scheduling.promise",
    "domain.retention": "builtin.prune.rules domain.retention_policy",
    "domain.rotation": "builtin.check.rotation",
    "domain.schedule": "scheduling.schedule",
    "domain.versions": "builtin.s3.rules",
    "operations.*": "pipelines.*",
    "operations.rotate": "builtin.keys.rotation",
    "operator.*": "builtin.operator.*",
    "repair.*": "pipelines.repair.*",
}
#: Modules that have moved since release 4866807c.
MOVED = {
    "builtin.claims.*": "builtin.operator.claims.*",
    "builtin.containers.*": "builtin.hosts.containers.*",
    "builtin.first_config.*": "builtin.hosts.first_config.*",
    "builtin.jobs.*": "builtin.hosts.jobs.*",
    "builtin.notices.around": "builtin.backup.around",
    "builtin.notices.closing": "builtin.backup.closing",
    "builtin.notices.news": "app.news",
    "builtin.notices.programs": "app.hook_programs",
    "builtin.operator.backoff": "scheduling.backoff",
    "builtin.operator.http": "scheduling.http",
    "builtin.operator.metrics": "scheduling.metrics",
    "builtin.operator.queue": "scheduling.queue",
    "builtin.operator.tasks": "scheduling.tasks",
    "builtin.operator.timers": "scheduling.timers",
    "builtin.policies.*": "builtin.operator.policies.*",
    "builtin.policies.promise": "scheduling.promise",
    "builtin.policies.schedule": "scheduling.schedule",
    "builtin.serve.*": "builtin.hosts.serve.*",
    "builtin.status.broken": "builtin.operator.policies.broken",
    "builtin.timer.*": "builtin.hosts.timer.*",
    "cli.broken": "cli.main",
    "cli.containers": "builtin.hosts.containers.labelled",
    "cli.render.human": "cli.human",
    "kit.undo": "domain.restores",
    "pipelines.leased": "pipelines.approval",
    "pipelines.repair.escrow": "pipelines.escrow",
    "pipelines.repair.member": "pipelines.member",
    "pipelines.repair.undo": "pipelines.undo",
}
#: Names that their module has lost since release 4866807c.
MOVED_NAMES = {
    "adapters.kubernetes.answers": {"Request": "ApiRequest"},
    "adapters.kubernetes.configuration": {"Access": "ClientAccess"},
    "adapters.kubernetes.frames": {"Ping": "PingFrame"},
    "adapters.kubernetes.identity": {"Plugin": "CredentialPlugin"},
    "adapters.kubernetes.kubeconfig": {"Entry": "KubeconfigEntry"},
    "adapters.programs": {"Finished": "ProgramExit"},
    "adapters.restic.environment": {
        "SHORTEST_SECRET": "adapters.secrets.SHORTEST",
        "credentials_for": "adapters.stores.variables.credentials_for",
        "secrets_in": "adapters.stores.variables.secrets_in",
        "without_credentials": "adapters.stores.variables.without_credentials",
    },
    "adapters.restic.failures": {"Outcome": "ResticExit"},
    "adapters.restic.program": {"Program": "ResticProgram"},
    "adapters.stores.credentials": {"Container": "ContainerAgent"},
    "app.lines": {"Record": "RecentLines"},
    "builtin.backup.closing": {"Program": "HookProgram"},
    "builtin.fleet.retire": {"RetireContainer": "RetireAndForget"},
    "builtin.fleet.rules": {"State": "BackupState"},
    "builtin.hosts.jobs.history": {"Attempt": "JobAttempt", "History": "JobHistory"},
    "builtin.hosts.jobs.tables": {"Planned": "PlannedJob"},
    "builtin.hosts.jobs.text": {"Entry": "JobView"},
    "builtin.hosts.timer.schedulers": {"Scheduler": "SystemScheduler"},
    "builtin.notices.http": {
        "checked_url": "adapters.ping.checked_url",
        "ping_url": "adapters.ping.ping_url",
    },
    "builtin.notices.services": {"checked_urls": "app.news.checked_urls"},
    "builtin.operator.auto_repair": {"Decision": "AutoRepairDecision"},
    "builtin.operator.claims.messages": {
        "Question": "PlanQuestion",
        "Detail": "app.relay.Detail",
        "Hidden": "app.relay.Hidden",
    },
    "builtin.operator.objects.phases": {"State": "ObjectState"},
    "builtin.operator.objects.reach": {"Known": "KnownClusters", "Obstacle": "ObjectObstacle"},
    "builtin.operator.policies.broken": {"BrokenData": "builtin.status.promises.BrokenData"},
    "builtin.operator.policies.cluster_policy": {
        "ClusterPolicyData": "builtin.status.promises.ClusterPolicyData"
    },
    "builtin.operator.policies.rules": {"Gap": "PolicyGap"},
    "builtin.operator.serve": {"ServeData": "app.results.ServeData"},
    "builtin.prune.configured": {"ConfiguredRetention": "domain.retention_policy.ConfiguredRetention"},
    "builtin.prune.rules": {"Decision": "PruneDecision"},
    "builtin.restore.owned": {"TAKEN": "builtin.operator.objects.once.TAKEN"},
    "builtin.triage.verdict": {"State": "TriageState"},
    "cli.render.console": {"Mode": "OutputMode", "Paint": "cli.paint.Paint"},
    "cli.render.journal": {"Journal": "EventPrinter"},
    "cli.shared": {"OBSERVING": "cli.legacy.OBSERVING"},
    "config.setting": {"Known": "KnownSettings"},
    "domain.retention": {"Decision": "builtin.prune.rules.PruneDecision"},
    "domain.verdict": {"Verdict": "DrillVerdict"},
    "hookspecs": {
        "CommandSpec": "hookspecs.plugin.CommandSpec",
        "EngineSpec": "hookspecs.engine.EngineSpec",
        "ObserverSpec": "hookspecs.plugin.ObserverSpec",
        "PluginSpec": "hookspecs.plugin.PluginSpec",
    },
    "pipelines.catalog": {
        "encode": "pipelines.manifests.encode",
        "manifest_of": "pipelines.manifests.manifest_of",
        "require_proven": "pipelines.manifests.require_proven",
    },
    "pipelines.export": {"Output": "ExportFile"},
    "pipelines.repair.stopped": {"Stopped": "StoppedMembers"},
    "pipelines.restore": {"RestoreRequest": "RestoreParameters"},
    "pipelines.verify": {"VerifyRequest": "VerifyParameters"},
    "scheduling.http": {"probes": "builtin.operator.probes.probes"},
    "scheduling.promise": {
        "Kind": "TaskKind",
        "Record": "PromiseRecord",
        "gaps": "builtin.operator.policies.promised.gaps",
        "promises": "builtin.operator.policies.promised.promises",
    },
    "scheduling.tasks": {"Kind": "scheduling.promise.TaskKind", "Runner": "builtin.operator.runner.Runner"},
    "testing.toy.heal": {"Program": "ProgramStep"},
}

_register_core()
