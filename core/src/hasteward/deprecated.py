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
from importlib.util import find_spec
from types import ModuleType

#: old module -> the modules that have its names now
_new_modules: dict[str, list[str]] = {}
#: module -> a name that it has lost -> the full path of the new name
_new_names: dict[str, dict[str, str]] = {}
#: the packages of the old modules
_old_packages: set[str] = set()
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
        new_path = new_module if new_module.startswith("hasteward.") else f"{package}.{new_module}"
        _new_modules[f"{package}.{old_module}"] = [new_path]
        _previous_modules[new_path] = f"{package}.{old_module}"
    for old_module, homes in (merged or {}).items():
        _new_modules[f"{package}.{old_module}"] = [f"{package}.{home}" for home in homes.split()]
    for old_module in (*modules, *(merged or {})):
        parent = old_module
        while parent := parent.rpartition(".")[0]:
            _old_packages.add(f"{package}.{parent}")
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
        # The module has become a package, was divided, or is in a tree that has moved.
        for home in _new_modules.get(module) or _in_other_tree(module, TREES):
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
    if f"{package}.*" in _new_modules:
        return [home.replace("*", module) for home in _new_modules[f"{package}.*"]]
    return _in_other_tree(old, TREES)


def _in_other_tree(module: str, trees: Mapping[str, str]) -> list[str]:
    """Return the name of `module` after the move of the first tree that has it; an empty list if none has."""
    for root, other_root in trees.items():
        if f"{module}.".startswith(f"{root}."):
            return [other_root + module.removeprefix(root)]
    return []


def released_name(kind: type) -> str:
    """Return ``module:name`` of a class, with all its moves since release 0.2.0 undone."""
    previous_trees = {new_root: old_root for old_root, new_root in TREES.items()}
    (module,) = _in_other_tree(kind.__module__, previous_trees) or [kind.__module__]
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
        has_lost_names = name in _new_names or name in _new_modules
        if not has_lost_names and name not in _old_packages:
            return None
        spec = PathFinder.find_spec(name, path)
        # Without a loader it is a folder that a move has left behind, with nothing but `__pycache__`.
        if spec is None or spec.loader is None:
            return None
        if not has_lost_names and spec.submodule_search_locations is not None:
            return None  # it is still a package, and another finder may want it, such as pytest's
        spec.loader.create_module = _module_with_old_names  # type: ignore[method-assign]  # one loader per module
        return spec


def _module_with_old_names(spec: ModuleSpec) -> ModuleType:
    """Create an empty module that looks up missing names in the table."""
    module = ModuleType(spec.name)
    vars(module)["__getattr__"] = partial(moved_name, spec.name)
    if spec.name in _old_packages and spec.submodule_search_locations is None:
        module.__path__ = []  # a package has become a module, and its old modules must still import
    return module


class Finder:
    """Imports old modules. As the last of the finders, it is asked only for modules that are gone."""

    def find_spec(self, name: str, *_: object) -> ModuleSpec | None:
        """Return the spec of an old module or package, with its new modules as the loader's state."""
        is_package = name in _old_packages
        if is_package:
            homes = _homes_of_package(name)
        else:
            homes = homes_of(name)
            if not homes or not all(_spec_of(home) for home in homes):
                return None
        for home in _in_other_tree(name, TREES):
            spec = _spec_of(home)
            if spec and spec.submodule_search_locations:
                is_package = True
                homes = [home]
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


def _spec_of(module: str) -> ModuleSpec | None:
    """Return the spec of a module, or None. A row with ``*`` also matches names that never existed."""
    try:
        return find_spec(module)
    except ModuleNotFoundError:  # its package is missing
        return None


def _register_core() -> None:
    """Put core's own rows into the table."""
    register_moves("hasteward", modules=MOVED, names=MOVED_NAMES, merged=MERGED)
    for old_path, new_path in RENAMED.items():
        module, _, old_name = old_path.rpartition(".")
        todays_module = _new_modules.get(module, [module])[0]
        _new_names.setdefault(todays_module, {})[old_name] = new_path


#: Packages that have moved with everything in them. The other rows apply first, and use the old names.
TREES = {
    "hasteward.builtin.hosts": "hasteward_hosts",
    "hasteward.builtin.notices": "hasteward_notices",
    "hasteward.builtin.operator": "hasteward_operator",
    "hasteward.builtin.s3": "hasteward_s3",
    "hasteward.builtin": "hasteward_commands",
}
#: Renamed classes that ``hasteward engines`` points out to the author of an engine: old and new full name.
RENAMED = {
    "hasteward.Order": "hasteward.HealRequest",
    "hasteward.Quarters": "hasteward.ScratchLocation",
    "hasteward.Thing": "hasteward.DumpObject",
    "hasteward.Verdict": "hasteward.CheckStatus",
    "hasteward.builtin.check.damage.Lack": "hasteward.builtin.check.damage.DamagedPart",
    "hasteward.builtin.copy.rules.Lack": "hasteward.builtin.copy.rules.MissingBackup",
    "hasteward.builtin.operator.policies.rules.Upkeep": (
        "hasteward.builtin.operator.policies.rules.Maintenance"
    ),
    "hasteward.domain.identity.Kinship": "hasteward.domain.snapshots.identity.IdentityMatch",
    "hasteward.domain.inventory.Thing": "hasteward.DumpObject",
    "hasteward.kit.scratch.Quarters": "hasteward.ScratchLocation",
    "hasteward.kit.steps.Deed": "hasteward.StepHandler",
    "hasteward.kit.steps.Deeds": "hasteward.kit.repair.steps.StepHandlers",
    "hasteward.ports.context.Order": "hasteward.HealRequest",
}
#: Modules that were merged into others. Moves before release 0.2.0 are here too, so that `released_name`
#: does not undo them.
MERGED = {
    "adapters.host.command_line": "adapters.host.processes",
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
    "builtin.backup.manifest_cache": "builtin.backup.request",
    "builtin.operator.claims.older_prune": "builtin.operator.claims.follower",
    "builtin.runs.progress": "builtin.runs.records",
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
    "config.lines": "config.file",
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
#: Modules that have moved since release 0.2.0.
MOVED = {
    "adapters.kubernetes.answers": "adapters.kubernetes.api_errors",
    "adapters.kubernetes.connection": "adapters.kubernetes.client",
    "adapters.restic.hold": "adapters.restic.read_lock",
    "adapters.restic.known": "adapters.restic.known_repositories",
    "app.contributed": "app.plugin_command",
    "app.document": "app.output.document",
    "app.gaps": "app.output.gaps",
    "app.hook_programs": "app.observing.hook_programs",
    "app.lines": "app.output.event_lines",
    "app.listing": "app.storage.snapshots",
    "app.news": "app.observing.notifications",
    "app.observed": "app.observing.loader",
    "app.opening": "app.storage.open_request",
    "app.protection": "app.storage.protection",
    "app.report": "app.output.report",
    "app.results": "app.output.results",
    "app.rights": "app.permissions",
    "app.run_parts": "app.observing.run_parts",
    "app.space": "app.storage.space",
    "app.summary": "app.output.summary",
    "builtin.backup.around": "builtin.backup.hooks",
    "builtin.backup.closing": "builtin.backup.after_hook",
    "builtin.check.affected": "builtin.check.affected_snapshots",
    "builtin.check.memory": "builtin.check.records",
    "builtin.check.undelivered": "builtin.check.undelivered_files",
    "builtin.claims.*": "builtin.operator.claims.*",
    "builtin.containers.*": "builtin.hosts.containers.*",
    "builtin.first_config.*": "builtin.hosts.first_config.*",
    "builtin.fleet.contents": "app.storage.contents",
    "builtin.fleet.listing": "app.storage.listing_cache",
    "builtin.hosts.containers.labelled": "builtin.hosts.containers.discovery",
    "builtin.hosts.first_config.former": "builtin.hosts.first_config.former_config",
    "builtin.hosts.first_config.uncovered": "builtin.hosts.first_config.uncovered_data",
    "builtin.hosts.jobs.alarm": "builtin.hosts.jobs.reporting.alarm",
    "builtin.hosts.jobs.choice": "builtin.hosts.jobs.selection",
    "builtin.hosts.jobs.evidence": "builtin.hosts.jobs.reporting.evidence",
    "builtin.hosts.jobs.history": "builtin.hosts.jobs.state.history",
    "builtin.hosts.jobs.locks": "builtin.hosts.jobs.state.locks",
    "builtin.hosts.jobs.parts": "builtin.hosts.jobs.reporting.run_parts",
    "builtin.hosts.jobs.retention": "builtin.hosts.jobs.config.retention",
    "builtin.hosts.jobs.scope": "builtin.hosts.jobs.state.former_clusters",
    "builtin.hosts.jobs.skipping": "builtin.hosts.jobs.config.skip_rules",
    "builtin.hosts.jobs.status_parts": "builtin.hosts.jobs.reporting.status_parts",
    "builtin.hosts.jobs.tables": "builtin.hosts.jobs.config.tables",
    "builtin.hosts.jobs.timing": "builtin.hosts.jobs.config.schedules",
    "builtin.hosts.jobs.watch": "builtin.hosts.jobs.reporting.host_watch",
    "builtin.hosts.jobs.watch_state": "builtin.hosts.jobs.state.watch_state",
    "builtin.hosts.timer.unstarted": "builtin.hosts.timer.unstarted_jobs",
    "builtin.init.anew": "builtin.init.replacement",
    "builtin.init.once": "builtin.init.creation_record",
    "builtin.jobs.*": "builtin.hosts.jobs.*",
    "builtin.keys.on_claim": "builtin.keys.pvc_keys",
    "builtin.keys.sharing": "builtin.keys.shared_passwords",
    "builtin.notices.around": "builtin.backup.around",
    "builtin.notices.closing": "builtin.backup.closing",
    "builtin.notices.configured": "builtin.notices.observer_setup",
    "builtin.notices.news": "app.news",
    "builtin.notices.programs": "app.hook_programs",
    "builtin.operator.announcer": "builtin.operator.publishing.announcer",
    "builtin.operator.auto_repair": "builtin.operator.health.auto_repair",
    "builtin.operator.backoff": "scheduling.backoff",
    "builtin.operator.cache": "builtin.operator.watch.cache",
    "builtin.operator.cached_client": "builtin.operator.watch.cached_client",
    "builtin.operator.censuses": "builtin.operator.schedules.censuses",
    "builtin.operator.changes": "builtin.operator.watch.changes",
    "builtin.operator.dead_runs": "builtin.operator.health.dead_runs",
    "builtin.operator.events": "builtin.operator.publishing.events",
    "builtin.operator.heartbeats": "builtin.operator.runners.heartbeats",
    "builtin.operator.http": "scheduling.http",
    "builtin.operator.inside": "builtin.operator.runners.threads",
    "builtin.operator.job_body": "builtin.operator.runners.job_body",
    "builtin.operator.jobs": "builtin.operator.runners.jobs",
    "builtin.operator.ledger": "builtin.operator.schedules.ledger",
    "builtin.operator.messenger": "builtin.operator.publishing.messenger",
    "builtin.operator.metrics": "scheduling.metrics",
    "builtin.operator.objects.keeper": "builtin.operator.objects.reconciler",
    "builtin.operator.objects.once": "builtin.operator.restore_lock",
    "builtin.operator.objects.reach": "builtin.operator.objects.authorization",
    "builtin.operator.outbox": "builtin.operator.publishing.outbox",
    "builtin.operator.pending": "builtin.operator.runners.pending_jobs",
    "builtin.operator.policies.broken": "builtin.operator.policies.assessment",
    "builtin.operator.policies.cluster_policy": "builtin.operator.policies.summary",
    "builtin.operator.policies.promised": "builtin.operator.policies.scheduled_tasks",
    "builtin.operator.policies.promises": "builtin.operator.policies.records",
    "builtin.operator.queue": "scheduling.queue",
    "builtin.operator.repositories": "builtin.operator.schedules.repository_status",
    "builtin.operator.requests": "builtin.operator.task_commands",
    "builtin.operator.runner": "builtin.operator.runners.protocol",
    "builtin.operator.statuses": "builtin.operator.publishing.statuses",
    "builtin.operator.task_records": "builtin.operator.runners.task_records",
    "builtin.operator.tasks": "scheduling.tasks",
    "builtin.operator.timers": "scheduling.timers",
    "builtin.operator.timetable": "builtin.operator.schedules.timetable",
    "builtin.operator.triage_pool": "builtin.operator.health.triage_pool",
    "builtin.operator.triage_schedule": "builtin.operator.health.triage_schedule",
    "builtin.operator.uncovered": "builtin.operator.publishing.uncovered_clusters",
    "builtin.policies.*": "builtin.operator.policies.*",
    "builtin.policies.promise": "scheduling.promise",
    "builtin.policies.schedule": "scheduling.schedule",
    "builtin.prune.choices": "builtin.prune.space_hints",
    "builtin.prune.configured": "builtin.prune.retention_sources",
    "builtin.restore.owned": "builtin.restore.guards",
    "builtin.s3.immutable": "builtin.s3.object_locks",
    "builtin.s3.lost": "builtin.s3.recovery_hints",
    "builtin.serve.*": "builtin.hosts.serve.*",
    "builtin.status.broken": "builtin.operator.policies.broken",
    "builtin.timer.*": "builtin.hosts.timer.*",
    "builtin.triage.verdict": "builtin.triage.state",
    "builtin.verify.memory": "builtin.verify.archive_failures",
    "cli.assignment": "cli.notifications.assignment",
    "cli.broken": "cli.main",
    "cli.clusters": "cli.inference.clusters",
    "cli.container": "cli.docker_hint",
    "cli.containers": "builtin.hosts.containers.labelled",
    "cli.contributed": "cli.plugin_command",
    "cli.corrections": "cli.parsing.corrections",
    "cli.discovered": "cli.inference.discovery",
    "cli.global_flags": "cli.parsing.global_flags",
    "cli.help_text": "cli.parsing.help_text",
    "cli.human": "cli.common_text",
    "cli.missing": "cli.diagnostics.missing_settings",
    "cli.nearby": "cli.diagnostics.similar_backups",
    "cli.notify_probe": "cli.notifications.probe",
    "cli.parser": "cli.parsing.parser",
    "cli.render.human": "cli.human",
    "cli.render.journal": "cli.render.event_printer",
    "cli.render.written": "cli.render.write_errors",
    "cli.repositories": "cli.inference.repositories",
    "cli.shared.around": "cli.shared.hooks",
    "cli.snapshots": "cli.inference.snapshots",
    "cli.suggested": "cli.suggestions",
    "cli.summary": "cli.termination_message",
    "cli.typed": "cli.inference.command_line",
    "cli.unknown": "cli.diagnostics.explanations",
    "config.saved": "config.redaction",
    "domain.command_secrets": "domain.hosts.command_secrets",
    "domain.container": "domain.hosts.container",
    "domain.contents": "domain.backups.contents",
    "domain.gaps": "domain.snapshots.gaps",
    "domain.history": "domain.backups.history",
    "domain.identity": "domain.snapshots.identity",
    "domain.inventory": "domain.backups.inventory",
    "domain.kept": "domain.restore.kept_data",
    "domain.latest": "domain.backups.latest_backup",
    "domain.manifest": "domain.snapshots.manifest",
    "domain.order": "domain.snapshots.order",
    "domain.pins": "domain.snapshots.pins",
    "domain.prefix": "domain.hosts.prefix",
    "domain.records": "domain.snapshots.damage",
    "domain.restic": "domain.restic_options",
    "domain.restores": "domain.restore.history",
    "domain.retention_policy": "domain.backups.retention_policy",
    "domain.saved": "domain.text",
    "domain.selection": "domain.snapshots.selection",
    "domain.series": "domain.snapshots.series",
    "domain.share": "domain.restore.server_share",
    "domain.shrink": "domain.backups.size_check",
    "domain.sizes": "domain.backups.sizes",
    "domain.skipped": "domain.restore.skipped_objects",
    "domain.snapshot": "domain.snapshots.listing",
    "domain.space": "domain.backups.space",
    "domain.tags": "domain.snapshots.tags",
    "domain.verdict": "domain.snapshots.verdict",
    "kit.admission": "kit.kubernetes.admission",
    "kit.answers": "kit.processes.answers",
    "kit.capture_pod": "kit.scratch.capture_pod",
    "kit.clusters": "kit.kubernetes.discovery",
    "kit.coprocess": "kit.processes.coprocess",
    "kit.dead_scratch": "kit.scratch.cleanup",
    "kit.drill": "kit.scratch.drill",
    "kit.helperpod": "kit.kubernetes.helper_pods",
    "kit.interrupted": "kit.repair.interrupted_runs",
    "kit.journal": "kit.repair.journal",
    "kit.kept_scratch": "kit.scratch.kept_servers",
    "kit.lease": "kit.kubernetes.lease",
    "kit.orphans": "kit.processes.orphans",
    "kit.programs": "kit.processes.programs",
    "kit.quoting": "domain.quoting",
    "kit.quota": "kit.kubernetes.quota",
    "kit.scratch": "kit.scratch.folder",
    "kit.scratch_host": "kit.scratch.host",
    "kit.scratch_pod": "kit.scratch.pod",
    "kit.sections": "kit.processes.sections",
    "kit.steps": "kit.repair.steps",
    "kit.streaming": "kit.processes.streaming",
    "kit.undo": "domain.restores",
    "kit.workers": "kit.processes.workers",
    "pipelines.approval": "pipelines.common.approval",
    "pipelines.backup": "pipelines.backup.run",
    "pipelines.catalog": "pipelines.snapshots.catalog",
    "pipelines.backup.size_check": "pipelines.backup.loss_check",
    "pipelines.collapse": "pipelines.backup.size_check",
    "pipelines.damage": "pipelines.verify.damage",
    "pipelines.dropped": "pipelines.snapshots.dropped_data",
    "pipelines.earlier": "pipelines.backup.previous_backups",
    "pipelines.elsewhere": "pipelines.restore.destination",
    "pipelines.escrow": "pipelines.backup.escrow",
    "pipelines.existing_table": "pipelines.restore.existing_table",
    "pipelines.export": "pipelines.export.run",
    "pipelines.extract": "pipelines.extract.run",
    "pipelines.gaps": "pipelines.backup.gaps",
    "pipelines.holding": "pipelines.snapshots.hold",
    "pipelines.kept": "pipelines.discard.run",
    "pipelines.leased": "pipelines.approval",
    "pipelines.manifests": "pipelines.snapshots.manifests",
    "pipelines.member": "pipelines.backup.member",
    "pipelines.narrowed": "pipelines.snapshots.narrowed_selection",
    "pipelines.native": "pipelines.backup.native",
    "pipelines.observing": "pipelines.common.observers",
    "pipelines.owner": "pipelines.snapshots.ownership",
    "pipelines.pinning": "pipelines.backup.pins",
    "pipelines.recover": "pipelines.recover.run",
    "pipelines.repair.escrow": "pipelines.escrow",
    "pipelines.repair.feasible": "pipelines.repair.feasibility",
    "pipelines.repair.member": "pipelines.member",
    "pipelines.repair.needs": "pipelines.repair.admission",
    "pipelines.repair.stopped": "pipelines.repair.offline_triage",
    "pipelines.repair.undo": "pipelines.undo",
    "pipelines.repair.unfinished": "pipelines.repair.journal_finding",
    "pipelines.restore": "pipelines.restore.run",
    "pipelines.snapshots.branches": "domain.recovery.backup_choice",
    "pipelines.snapshots.dropped_data": "domain.snapshots.descriptions",
    "pipelines.snapshots.narrowed_selection": "domain.recovery.completeness",
    "pipelines.sections": "pipelines.snapshots.sections",
    "pipelines.triage": "pipelines.triage.run",
    "pipelines.undo": "pipelines.undo.run",
    "pipelines.verify": "pipelines.verify.run",
    "scheduling.verdict": "scheduling.attention",
    "streams.divided": "streams.appendix",
    "testing.conformance.elsewhere": "testing.conformance.features",
    "testing.toy.kept": "testing.toy.kept_data",
    "testing.toy.parts": "testing.toy.tables",
}
#: Names that their module has lost since release 0.2.0.
MOVED_NAMES = {
    "adapters.kubernetes.api_errors": {
        "Request": "ApiRequest",
        "put_off": "throttle_delay",
        "refusal": "response_error",
        "why": "describe_connection_error",
    },
    "adapters.kubernetes.client": {"ApiConnection": "ClientConfiguration"},
    "adapters.kubernetes.configuration": {"Access": "ClientAccess"},
    "adapters.kubernetes.frames": {"Ping": "PingFrame"},
    "adapters.kubernetes.identity": {"Plugin": "CredentialPlugin"},
    "adapters.kubernetes.kubeconfig": {
        "Entry": "KubeconfigEntry",
        "Merged": "MergedKubeconfig",
        "broken": "kubeconfig_error",
        "chosen": "select_context",
        "parsed": "parse_kubeconfig",
    },
    "adapters.programs": {"Finished": "ProgramExit"},
    "adapters.restic.environment": {
        "SHORTEST_SECRET": "adapters.secrets.SHORTEST",
        "can_make": "is_writable_or_creatable",
        "credentials_for": "adapters.stores.variables.credentials_for",
        "secrets_in": "adapters.stores.variables.secrets_in",
        "without_credentials": "adapters.stores.variables.without_credentials",
    },
    "adapters.restic.failures": {"Outcome": "ResticExit"},
    "adapters.restic.known_repositories": {"place_of": "location_key"},
    "adapters.restic.pair": {"require_apart": "require_separate_credentials"},
    "adapters.restic.process": {"widen": "enlarge_pipe"},
    "adapters.restic.program": {"Program": "ResticProgram"},
    "adapters.restic.repository": {"Pending": "PendingQuery"},
    "adapters.restic.tree": {"unread": "incomplete_reasons"},
    "adapters.stores.credentials": {
        "Container": "ContainerAgent",
        "Machine": "InstanceMetadata",
        "Process": "CredentialProcess",
    },
    "adapters.stores.files": {"launching": "ssh_files_prefix"},
    "app.clusters": {"discovering": "discovering_engines", "each": "app.threads.map_in_threads"},
    "app.observing.hook_programs": {"Moment": "HookStage"},
    "app.observing.loader": {"refuse_unserved": "refuse_disabled_options"},
    "app.observing.notifications": {"News": "NotificationState"},
    "app.observing.run_parts": {"failing": "failure_job_key"},
    "app.output.event_lines": {"Record": "RecentLines"},
    "app.output.report": {"known": "as_hasteward_error"},
    "app.own_paths": {"named_in": "paths_in_settings"},
    "app.permissions": {"missing_rights": "missing_permissions", "rights": "required_permissions"},
    "app.recovery": {"up_to_now": "untargeted_options"},
    "builtin": {"DEFAULT_PLUGINS": "plugins.bundled.DEFAULT_PLUGINS"},
    "builtin.backup.after_hook": {
        "Program": "HookProgram",
        "close_leftovers": "run_pending_hooks",
        "closing": "run_afterwards",
    },
    "builtin.backup.hooks": {"Surrounded": "BackupWithHooks", "surrounded": "with_hooks"},
    "builtin.backup.manifest_cache": {"LastManifest": "builtin.backup.request.LastManifest"},
    "builtin.backup.request": {"ContinuedBackup": "builtin.operator.claims.messages.ContinuedBackup"},
    "builtin.check.damage": {"damaged": "find_damaged_backups"},
    "builtin.check.records": {"CheckMemory": "CheckRecords"},
    "builtin.check.restic": {"closed_by": "damage_preventing_open"},
    "builtin.check.rotation": {"share_again": "share_to_reread"},
    "builtin.copy.rules": {"lacking": "missing_backups"},
    "builtin.diff.rules": {
        "named": "display_path",
        "recorded": "catalog_numbers",
        "sections": "section_sizes",
    },
    "builtin.fleet.request": {"Row": "FleetClusterRow"},
    "builtin.fleet.retire": {"RetireContainer": "RetireAndForget"},
    "builtin.fleet.rules": {
        "Naming": "domain.backups.naming.Naming",
        "name_of": "domain.backups.naming.name_of",
        "retirements": "domain.backups.history.retirements",
        "Judgement": "SeriesAssessment",
        "State": "BackupState",
        "is_dated": "has_plausible_date",
        "judge": "assess_backups",
        "soundness": "integrity_facts",
    },
    "builtin.hosts.containers.discovery": {"Seen": "SeenContainer"},
    "builtin.hosts.first_config.file": {"literal": "toml_value"},
    "builtin.hosts.first_config.hosts": {"offers": "takeover_hints"},
    "builtin.hosts.jobs.child": {"in_child": "run_in_child", "packed": "pickle_job"},
    "builtin.hosts.jobs.config.tables": {"Planned": "PlannedJob"},
    "builtin.hosts.jobs.reporting.run_parts": {"standing": "standing_keys"},
    "builtin.hosts.jobs.selection": {"due": "select_due_jobs"},
    "builtin.hosts.jobs.settings": {"OWN": "JOB_SETTINGS"},
    "builtin.hosts.jobs.state.history": {"Attempt": "JobAttempt", "History": "JobHistory"},
    "builtin.hosts.jobs.text": {"Entry": "JobView", "jobs": "jobs_text"},
    "builtin.hosts.timer.schedulers": {"Scheduler": "SystemScheduler"},
    "builtin.hosts.timer.units": {"Call": "TimerCall"},
    "builtin.init.creation_record": {"DECLARED": "KUBERNETES_PREFIX"},
    "builtin.init.replacement": {"InitAnew": "ReplaceRepository"},
    "builtin.install_restic.sources": {
        "Archive": "DistributionPackage",
        "Checked": "ChecksummedFile",
        "Source": "ResticSource",
    },
    "builtin.keys.pvc_keys": {"KeysOnClaim": "PvcKeyRing"},
    "builtin.keys.rotation": {"Rotated": "RotationResult"},
    "builtin.notices.http": {
        "checked_url": "adapters.ping.checked_url",
        "ping_url": "adapters.ping.ping_url",
    },
    "builtin.notices.memory": {"remembered": "notification_state"},
    "builtin.notices.observer_setup": {"configured": "configured_observers"},
    "builtin.notices.services": {"checked_urls": "app.observing.notifications.checked_urls"},
    "builtin.operator.claims.messages": {
        "Detail": "app.relay.Detail",
        "Hidden": "app.relay.Hidden",
        "Question": "PlanQuestion",
    },
    "builtin.operator.health.auto_repair": {
        "Decision": "AutoRepairDecision",
        "History": "TriageHistory",
        "Unhealthy": "UnhealthyStreak",
    },
    "builtin.operator.leader": {"Leader": "LeaderElection"},
    "builtin.operator.objects.authorization": {
        "Known": "KnownClusters",
        "Obstacle": "ObjectObstacle",
        "Reach": "AuthorizedTarget",
        "reach": "authorize",
    },
    "builtin.operator.objects.phases": {"State": "ObjectState"},
    "builtin.operator.objects.reconciler": {"Objects": "ObjectReconciler"},
    "builtin.operator.outcomes": {"result_of": "describe_success"},
    "builtin.operator.policies.assessment": {"BrokenData": "builtin.status.promises.BrokenData"},
    "builtin.operator.policies.facts": {
        "unlisted": "unlisted_engine_fact",
        "unwritten": "unwritten_status_fact",
    },
    "builtin.operator.policies.records": {
        "LAST": "LAST_SUCCESS_ANNOTATIONS",
        "paused": "idle_records",
        "policy_in_effect": "builtin.operator.policies.effective_policy.policy_in_effect",
    },
    "builtin.operator.policies.rules": {"Gap": "PolicyGap"},
    "builtin.operator.policies.scheduled_tasks": {"gaps": "policy_breaches"},
    "builtin.operator.policies.summary": {"ClusterPolicyData": "builtin.status.promises.ClusterPolicyData"},
    "builtin.operator.publishing.events": {"Events": "EventWriter"},
    "builtin.operator.publishing.outbox": {"Failure": "WriteFailure"},
    "builtin.operator.publishing.statuses": {"write": "write_status"},
    "builtin.operator.publishing.uncovered_clusters": {"TOLD": "NOTIFIED_FIELD"},
    "builtin.operator.schedules.censuses": {"GONE": "REPOSITORY_GONE_CODES"},
    "builtin.operator.serve": {"ServeData": "app.output.results.ServeData"},
    "builtin.operator.task_commands": {"Requests": "TaskCommands"},
    "builtin.operator.watch.cache": {"Scope": "CacheScope"},
    "builtin.operator.watch.changes": {"Stale": "Staleness"},
    "builtin.prune.retention_sources": {
        "ConfiguredRetention": "domain.backups.retention_policy.ConfiguredRetention"
    },
    "builtin.prune.retentions": {"Key": "ClusterKey"},
    "builtin.prune.rules": {
        "Decision": "PruneDecision",
        "leftovers": "builtin.prune.leftovers.leftovers",
        "spent_pins": "builtin.prune.leftovers.spent_pins",
    },
    "builtin.prune.space_hints": {"choices": "ways_to_free_space"},
    "builtin.repositories.command": {"configured": "configured_repositories"},
    "builtin.repositories.request": {
        "NamedRepository": "app.output.repositories.NamedRepository",
        "RepositoryData": "app.output.repositories.RepositoryData",
    },
    "builtin.restore.guards": {"TAKEN": "builtin.operator.restore_lock.TAKEN", "owned_by": "guarded_context"},
    "builtin.runs.progress": {"RunProgress": "builtin.runs.records.RunProgress"},
    "builtin.runs.text": {"listed": "run_table", "shown": "run_log"},
    "builtin.s3.recovery_hints": {"way_back": "missing_repository_hint"},
    "builtin.s3.rules": {"before_loss": "time_before_loss", "to_bring_back": "versions_to_restore"},
    "builtin.s3.strays": {"foreign": "foreign_files", "is_read": "is_always_read"},
    "builtin.stats.restic": {"stored": "stored_size"},
    "builtin.stats.rules": {"sizes": "daily_sizes"},
    "builtin.status.promises": {
        "BrokenData": "app.output.promises.BrokenData",
        "ClusterPolicyData": "app.output.promises.ClusterPolicyData",
        "PolicyTaskData": "app.output.promises.PolicyTaskData",
        "Promises": "app.output.promises.Promises",
    },
    "builtin.status.request": {
        "ClusterStatusData": "builtin.status.results.ClusterStatusData",
        "StatusData": "builtin.status.results.StatusData",
        "UnlistedData": "builtin.status.results.UnlistedData",
    },
    "builtin.triage.request": {"data_of": "triage_data"},
    "builtin.triage.state": {"State": "TriageState", "verdict": "state_and_reason"},
    "builtin.verify.archive_failures": {"remember": "store_verdict"},
    "cli.command": {"imported": "import_target"},
    "cli.diagnostics.similar_backups": {
        "nearby": "describe_similar_backups",
        "with_nearby": "with_similar_backups",
    },
    "cli.inference.clusters": {
        "with_cluster": "apply_cluster_table",
        "with_only_cluster": "assume_only_cluster",
    },
    "cli.inference.discovery": {
        "with_declared_options": "apply_declared_options",
        "with_namespace": "assume_namespace",
        "with_policy_repository": "assume_policy_repository",
    },
    "cli.inference.snapshots": {
        "made_with": "snapshot_options",
        "whose": "full_cluster_name",
        "with_snapshot": "assume_from_snapshot",
    },
    "cli.notifications.assignment": {"described": "describe_work", "of_command": "identify_command"},
    "cli.parsing.corrections": {"corrected": "correct_arguments", "respelled": "replace_options"},
    "cli.render.console": {"Mode": "OutputMode", "Paint": "cli.paint.Paint", "pasted": "complete_line"},
    "cli.render.event_printer": {"Journal": "EventPrinter"},
    "cli.render.gaps": {"ways_out": "gap_advice"},
    "cli.render.hints": {
        "is_command": "cli.render.plain_hints.is_command",
        "verb_of": "cli.render.plain_hints.verb_of",
    },
    "cli.render.progress": {"so_far": "format_progress"},
    "cli.render.units": {"age": "domain.units.short_age"},
    "cli.render.write_errors": {"written": "converting_write_errors"},
    "cli.run": {"failed": "report_early_error"},
    "cli.shared": {"OBSERVING": "cli.legacy.OBSERVING"},
    "cli.signals": {"Stopped": "ports.interruption.Stopped", "handled": "handling_signals"},
    "cli.suggestions": {
        "completed": "complete_command",
        "repeated": "cli.repeated_command.repeat_command",
        "repeat_command": "cli.repeated_command.repeat_command",
    },
    "cli.termination_message": {"AGAIN": "RETRY_STATUS", "summarized": "write_summary"},
    "cli.watch": {"watched": "watch_request"},
    "config.password": {"chosen": "password_source", "strongest": "highest_priority"},
    "config.setting": {"Known": "KnownSettings"},
    "domain.backups.contents": {"holds": "backup_contains", "probes": "backups_to_probe"},
    "domain.backups.loss_history": {"Missing": "MissingPart"},
    "domain.backups.retention_policy": {"before": "subtract_duration", "widened": "widen_policy"},
    "domain.backups.size_check": {"COMPARED": "COMPARED_BACKUPS", "NOISE": "NOISE_BYTES"},
    "domain.backups.sizes": {
        "SizeLoss": "domain.backups.losses.SizeLoss",
        "describe_losses": "domain.snapshots.lost_data.describe_losses",
        "described": "describe_losses",
    },
    "domain.check": {"Verdict": "CheckStatus"},
    "domain.moment": {"shown": "format_moment"},
    "domain.quota": {"amount": "parse_quantity", "shortages": "parse_shortages", "usage": "pod_usage"},
    "domain.repair": {"words": "describe_repair"},
    "domain.retention": {"Decision": "builtin.prune.rules.PruneDecision"},
    "domain.snapshots.damage": {"short": "shorten_id"},
    "domain.snapshots.descriptions": {"dated": "describe_snapshot"},
    "domain.snapshots.gaps": {
        "MORE": "MORE_GAPS",
        "StoredLoss": "domain.snapshots.lost_data.LostData",
        "clipped": "truncate_text",
    },
    "domain.snapshots.identity": {"kinship": "match_identity"},
    "domain.snapshots.listing": {"BESIDE": "METADATA_TYPES", "RECORDS": "RECORD_TYPES"},
    "domain.snapshots.order": {"SKEW": "MAX_CLOCK_SKEW"},
    "domain.snapshots.pins": {"in_force": "unexpired_pins"},
    "domain.snapshots.series": {"SMALL": "SHRINK_RATIO"},
    "domain.snapshots.verdict": {"Verdict": "DrillVerdict", "subject": "verdict_subject"},
    "domain.zone": {"named": "zone_by_name"},
    "hookspecs": {
        "CommandSpec": "hookspecs.plugin.CommandSpec",
        "EngineSpec": "hookspecs.engine.EngineSpec",
        "ObserverSpec": "hookspecs.plugin.ObserverSpec",
        "PluginSpec": "hookspecs.plugin.PluginSpec",
    },
    "kit.kubernetes.helper_pods": {"left_helpers": "abandoned_helpers"},
    "kit.kubernetes.lease": {"held": "hold_lease", "held_by": "lease_holder"},
    "kit.processes.streaming": {
        "Captured": "kit.processes.questions.Captured",
        "Question": "kit.processes.questions.Question",
        "capture": "kit.processes.questions.capture",
        "capture_each": "kit.processes.questions.capture_each",
    },
    "kit.repair.journal": {"start": "create_journal", "unfinished": "load_journal"},
    "kit.scratch.cleanup": {"in_use": "lock_folder", "remove_dead": "remove_abandoned_folders"},
    "kit.scratch.host": {
        "FoundFolder": "RecoveryFolder",
        "KEPT": "KEPT_FILE",
        "RECOVERY": "RECOVERY_PREFIX",
        "REMOVE": "REMOVE_SCRIPT",
    },
    "pipelines.backup.escrow": {"Escrowed": "EscrowSnapshot", "steps": "plan_steps"},
    "pipelines.backup.gaps": {"Comparison": "BackupComparison", "accept": "record_acceptance"},
    "pipelines.backup.loss_check": {"SizeCheck": "LossCheck"},
    "pipelines.backup.previous_backups": {"TRIED": "MAX_MANIFEST_ATTEMPTS"},
    "pipelines.backup.run": {
        "SnapshotSink": "pipelines.backup.sink.SnapshotSink",
        "save": "save_proven",
        "tags_of": "base_tags",
    },
    "pipelines.common.approval": {"sharing_host": "with_shared_host"},
    "pipelines.compare.sides": {"Reference": "SnapshotReference"},
    "pipelines.export.run": {"Output": "ExportFile"},
    "pipelines.extract.run": {
        "REASON": "pipelines.snapshots.dump_choice.EXTRACT_REASON",
        "choose": "pipelines.snapshots.dump_choice.choose_dump",
        "is_capture": "pipelines.snapshots.dump_choice.is_capture",
        "member_of": "pipelines.snapshots.dump_choice.member_of",
        "wanted_snapshot": "pipelines.snapshots.dump_choice.dump_filter",
        "wanted_snapshots": "pipelines.snapshots.dump_choice.dump_and_capture_filters",
    },
    "pipelines.recover.run": {
        "ClusterHistory": "pipelines.recover.history.ClusterHistory",
        "target_flags": "pipelines.recover.hints.target_flags",
    },
    "pipelines.repair.admission": {"try_needs": "require_admission"},
    "pipelines.repair.advice": {"advised": "with_advice"},
    "pipelines.repair.choices": {
        "candidates": "candidate_requests",
        "choice": "describe_choice",
        "offered": "format_choices",
    },
    "pipelines.repair.decision": {
        "Choice": "RepairChoice",
        "Decision": "RepairDecision",
        "Refusal": "GateRefusal",
        "Rule": "GateRule",
        "at_stake": "describe_data_at_risk",
        "holdings": "describe_data",
        "listed": "format_members",
    },
    "pipelines.repair.executor": {
        "EarlierRun": "pipelines.repair.earlier_run.EarlierRun",
        "advance": "execute_treatment",
        "finish_earlier_run": "pipelines.repair.earlier_run.finish_earlier_run",
        "leftover_plan": "pipelines.repair.earlier_run.leftover_plan",
        "mention": "add_fence_to_error",
        "reread_journal": "pipelines.repair.earlier_run.reread_journal",
        "treat": "execute_plan",
    },
    "pipelines.repair.feasibility": {"feasible": "with_feasible_choices"},
    "pipelines.repair.offline_triage": {
        "Stopped": "StoppedMembers",
        "continuation": "continued_record",
        "releases": "release_acts",
        "with_hanging": "mark_hanging_illegible",
    },
    "pipelines.repair.run": {
        "UndoResult": "pipelines.repair.rollback.UndoResult",
        "refused": "refusal_error",
        "undo": "pipelines.repair.rollback.undo",
    },
    "pipelines.restore.destination": {
        "emptied": "emptied_tables",
        "features_of": "required_features",
        "notes": "plan_notes",
        "require_held": "require_in_backup",
    },
    "pipelines.restore.existing_table": {"ways_forward": "existing_table_hint"},
    "pipelines.restore.run": {"RestoreRequest": "RestoreParameters"},
    "pipelines.snapshots.catalog": {
        "Selections": "SelectionReaders",
        "backups": "list_backups",
        "called": "domain.recovery.named.snapshot_by_id",
        "encode": "pipelines.snapshots.manifests.encode_manifest",
        "find": "find_snapshot",
        "flagged_in": "domain.recovery.backup_choice.incomplete_databases",
        "incomplete_in": "domain.snapshots.descriptions.describe_incomplete",
        "LATEST": "domain.recovery.request.LATEST",
        "LATEST_VERIFIED": "domain.recovery.request.LATEST_VERIFIED",
        "manifest_of": "pipelines.snapshots.manifests.manifest_of",
        "require_proven": "pipelines.snapshots.manifests.require_proven",
    },
    "pipelines.snapshots.hold": {"holding": "hold_if_supported"},
    "pipelines.snapshots.manifests": {"encode": "encode_manifest"},
    "pipelines.snapshots.missing_rows": {
        "MissingTable": "TableWithoutRows",
        "missing_tables": "tables_without_rows",
    },
    "pipelines.snapshots.ownership": {
        "Owner": "domain.recovery.owner.SnapshotOwner",
        "SnapshotOwner": "domain.recovery.owner.SnapshotOwner",
        "identifiers": "read_identifiers",
        "succession": "domain.snapshots.descriptions.describe_succession",
    },
    "pipelines.snapshots.sections": {"Cursor": "ChunkCursor"},
    "pipelines.triage.run": {"triage_started": "triage_after_start"},
    "pipelines.undo.run": {"needed": "needed_capabilities"},
    "pipelines.verify.damage": {"damaged": "find_damage"},
    "pipelines.verify.run": {
        "VerifyRequest": "VerifyParameters",
        "VerifyResult": "pipelines.verify.verdict.VerifyResult",
    },
    "plugins": {
        "Broken": "plugins.plugin.Broken",
        "DISABLE_VARIABLE": "plugins.entry_points.DISABLE_VARIABLE",
        "Engine": "plugins.engine.Engine",
        "EntryPoint": "plugins.entry_points.EntryPoint",
        "INSTALL_AN_ENGINE": "plugins.registry.INSTALL_AN_ENGINE",
        "Lookup": "plugins.plugin.Lookup",
        "NO_PLUGINS": "plugins.registry.NO_PLUGINS",
        "OBSERVER_SECONDS": "plugins.plugin.OBSERVER_SECONDS",
        "Observer": "plugins.plugin.Observer",
        "OptionalHook": "plugins.engine.OptionalHook",
        "Plugin": "plugins.plugin.Plugin",
        "Plugins": "plugins.registry.Plugins",
        "built_in": "plugins.registry.built_in",
        "installed_entry_points": "plugins.entry_points.installed_entry_points",
        "load": "plugins.registry.load",
        "observer": "plugins.plugin.observer",
        "switched_off": "plugins.entry_points.switched_off",
    },
    "scheduling.attention": {"verdict": "attention_reasons"},
    "scheduling.http": {"probes": "builtin.operator.probes.probes"},
    "scheduling.metrics": {
        "ATTENTION": "scheduling.metric_families.ATTENTION",
        "FAMILIES": "scheduling.metric_families.FAMILIES",
        "Family": "scheduling.metric_families.Family",
        "MetricType": "scheduling.metric_families.MetricType",
        "PREFIX": "scheduling.metric_families.PREFIX",
    },
    "scheduling.promise": {
        "Kind": "TaskKind",
        "Record": "PromiseRecord",
        "UPKEEP": "MAINTENANCE_KINDS",
        "WRITES": "WRITING_KINDS",
        "gaps": "builtin.operator.policies.scheduled_tasks.policy_breaches",
        "judge": "find_breach",
        "promises": "builtin.operator.policies.scheduled_tasks.promises",
    },
    "scheduling.tasks": {
        "Kind": "scheduling.promise.TaskKind",
        "Runner": "builtin.operator.runners.protocol.Runner",
    },
    "streams.appendix": {"Divided": "AppendixSplitter"},
    "testing.toy.heal": {"Program": "ProgramStep"},
}

_register_core()
