"""The modules that have moved since a release. Each can still be imported under its old name."""

from __future__ import annotations

import importlib
import sys
from importlib.machinery import ModuleSpec
from types import ModuleType

#: old name of a class -> the name that it has now; both in full
RENAMED = {
    "hasteward.Order": "hasteward.HealRequest",
    "hasteward.Quarters": "hasteward.ScratchLocation",
    "hasteward.Thing": "hasteward.DumpObject",
    "hasteward.kit.steps.Deed": "hasteward.StepHandler",
    "hasteward.kit.steps.Deeds": "hasteward.kit.steps.StepHandlers",
    "hasteward.ports.context.Order": "hasteward.HealRequest",
}
#: old name -> the module that it is now, or the modules that have its names now; all below ``hasteward``.
#: ``*`` stands for any module of the package that has no row of its own
MOVED = {
    "adapters.notices.http": "builtin.notices.http",
    "adapters.notices.programs": "builtin.notices.programs",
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
    "app.broken": "builtin.status.broken",
    "app.check_memory": "builtin.check.memory",
    "app.cluster_policy": "builtin.policies.cluster_policy",
    "app.immutable": "builtin.s3.immutable",
    "app.lost": "builtin.s3.lost",
    "app.observers": "builtin.notices.configured",
    "app.old_names": "builtin.engines.old_names",
    "app.promises": "builtin.policies.promises",
    "app.readiness": "builtin.doctor.readiness",
    "app.recover": "builtin.s3.request",
    "app.request": "ports.request",
    "app.resources.kinds": "builtin.policies.kinds",
    "app.resources.models": "builtin.policies.models",
    "app.resources.objects": "builtin.policies.objects",
    "app.resources.policies": "builtin.policies.reading",
    "app.resources.repository": "builtin.policies.repository",
    "app.retentions": "builtin.prune.retentions",
    "app.verdict": "builtin.triage.verdict",
    "cli.answer": "cli.command",
    "cli.commands.*": "builtin.*.command",
    "cli.commands.completion": "builtin.about.completion",
    "cli.commands.config": "builtin.about.config",
    "cli.commands.get_backups": "builtin.backups.command",
    "cli.commands.get_policies": "builtin.policies.command",
    "cli.commands.get_repositories": "builtin.repositories.command",
    "cli.commands.get_status": "builtin.status.command",
    "cli.commands.key_add": "builtin.keys.add",
    "cli.commands.key_list": "builtin.keys.list",
    "cli.commands.key_remove": "builtin.keys.remove",
    "cli.commands.key_rotate": "builtin.keys.rotate",
    "cli.commands.recover": "builtin.s3.command",
    "cli.commands.run": "builtin.jobs.command",
    "cli.commands.serve": "builtin.operator.command",
    "cli.commands.version": "builtin.about.version",
    "cli.jobs": "builtin.jobs.tables",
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
    "domain.policy": "builtin.policies.rules",
    "domain.promise": "builtin.policies.promise",
    "domain.retention": "builtin.prune.rules domain.retention_policy",
    "domain.rotation": "builtin.check.rotation",
    "domain.schedule": "builtin.policies.schedule",
    "domain.versions": "builtin.s3.rules",
    "kit.undo": "domain.restores",
    "operations.*": "pipelines.*",
    "operations.rotate": "builtin.keys.rotation",
    "operator.*": "builtin.operator.*",
    "repair.*": "pipelines.repair.*",
}
#: names that have left a module which is still there -> the module that has them now
MOVED_NAMES = {"cli.shared.OBSERVING": "cli.legacy"}


def moved_name(module: str, name: str) -> object:
    """The ``__getattr__`` of a module that has lost names."""
    home = MOVED_NAMES.get(f"{module.removeprefix('hasteward.')}.{name}")
    if home is None:
        raise AttributeError(f"module {module!r} has no attribute {name!r}")
    return getattr(importlib.import_module(f"hasteward.{home}"), name)


def homes_of(old: str) -> list[str]:
    """The modules that have the names of the module `old` now; none if it has not moved."""
    package, _, module = old.rpartition(".")
    homes = MOVED.get(old) or MOVED.get(f"{package}.*", "")
    return [f"hasteward.{home.replace('*', module)}" for home in homes.split()]


class Finder:
    """Imports old names. As the last of the finders, it is asked only for modules that are gone."""

    def find_spec(self, name: str, *_: object) -> ModuleSpec | None:
        """The spec of an old module or package."""
        top, _dot, old = name.partition(".")
        if top != "hasteward":
            return None
        if any(key.startswith(f"{old}.") for key in MOVED):
            return ModuleSpec(name, None, is_package=True)
        homes = homes_of(old)
        if homes and all(map(_exists, homes)):
            return ModuleSpec(name, self, loader_state=homes)  # type: ignore[arg-type]  # no load_module
        return None

    def create_module(self, _spec: ModuleSpec) -> None:
        """Let Python create an empty module."""

    def exec_module(self, module: ModuleType) -> None:
        """Replace it by the new module, or fill it with the names of several."""
        first, *others = map(importlib.import_module, getattr(module.__spec__, "loader_state", ()))
        if not others:
            sys.modules[module.__name__] = first
            return
        for home in (*reversed(others), first):
            vars(module).update({key: value for key, value in vars(home).items() if not key.startswith("__")})


def _exists(module: str) -> bool:
    from importlib.util import find_spec

    # find_spec raises if the package is missing
    return all(find_spec(name) for name in (module.rpartition(".")[0], module))
