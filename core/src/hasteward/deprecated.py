"""The modules and names that have moved since a release. Each can still be imported under its old name."""

from __future__ import annotations

import importlib
import sys
from collections.abc import Sequence
from functools import partial
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType

#: old name of a class -> the name that it has now; both in full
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
#: old name -> the module that it is now, or the modules that have its names now; all below ``hasteward``.
#: ``*`` stands for any module of the package that has no row of its own
_MOVED_BEFORE = {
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
#: the same since 4866807c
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
#: a name that its module has lost since 4866807c -> what it is called now; both below ``hasteward``, and with
#: the names that the modules have today
MOVED_NAMES = {
    "adapters.kubernetes.answers.Request": "adapters.kubernetes.answers.ApiRequest",
    "adapters.kubernetes.configuration.Access": "adapters.kubernetes.configuration.ClientAccess",
    "adapters.kubernetes.frames.Ping": "adapters.kubernetes.frames.PingFrame",
    "adapters.kubernetes.identity.Plugin": "adapters.kubernetes.identity.CredentialPlugin",
    "adapters.kubernetes.kubeconfig.Entry": "adapters.kubernetes.kubeconfig.KubeconfigEntry",
    "adapters.programs.Finished": "adapters.programs.ProgramExit",
    "adapters.restic.environment.SHORTEST_SECRET": "adapters.secrets.SHORTEST",
    "adapters.restic.environment.credentials_for": "adapters.stores.variables.credentials_for",
    "adapters.restic.environment.secrets_in": "adapters.stores.variables.secrets_in",
    "adapters.restic.environment.without_credentials": "adapters.stores.variables.without_credentials",
    "adapters.restic.failures.Outcome": "adapters.restic.failures.ResticExit",
    "adapters.restic.program.Program": "adapters.restic.program.ResticProgram",
    "adapters.stores.credentials.Container": "adapters.stores.credentials.ContainerAgent",
    "app.lines.Record": "app.lines.RecentLines",
    "builtin.backup.closing.Program": "builtin.backup.closing.HookProgram",
    "builtin.fleet.rules.State": "builtin.fleet.rules.BackupState",
    "builtin.hosts.jobs.history.Attempt": "builtin.hosts.jobs.history.JobAttempt",
    "builtin.hosts.jobs.history.History": "builtin.hosts.jobs.history.JobHistory",
    "builtin.hosts.jobs.tables.Planned": "builtin.hosts.jobs.tables.PlannedJob",
    "builtin.hosts.jobs.text.Entry": "builtin.hosts.jobs.text.JobView",
    "builtin.hosts.timer.schedulers.Scheduler": "builtin.hosts.timer.schedulers.SystemScheduler",
    "builtin.operator.auto_repair.Decision": "builtin.operator.auto_repair.AutoRepairDecision",
    "builtin.operator.claims.messages.Question": "builtin.operator.claims.messages.PlanQuestion",
    "builtin.operator.objects.phases.State": "builtin.operator.objects.phases.ObjectState",
    "builtin.operator.objects.reach.Known": "builtin.operator.objects.reach.KnownClusters",
    "builtin.operator.objects.reach.Obstacle": "builtin.operator.objects.reach.ObjectObstacle",
    "builtin.operator.policies.broken.BrokenData": "builtin.status.promises.BrokenData",
    "builtin.operator.policies.cluster_policy.ClusterPolicyData": "builtin.status.promises.ClusterPolicyData",
    "builtin.operator.policies.rules.Gap": "builtin.operator.policies.rules.PolicyGap",
    "builtin.prune.rules.Decision": "builtin.prune.rules.PruneDecision",
    "builtin.triage.verdict.State": "builtin.triage.verdict.TriageState",
    "cli.render.console.Mode": "cli.render.console.OutputMode",
    "cli.render.console.Paint": "cli.paint.Paint",
    "builtin.fleet.retire.RetireContainer": "builtin.fleet.retire.RetireAndForget",
    "builtin.notices.http.checked_url": "adapters.ping.checked_url",
    "builtin.notices.http.ping_url": "adapters.ping.ping_url",
    "builtin.notices.services.checked_urls": "app.news.checked_urls",
    "builtin.operator.claims.messages.Detail": "app.relay.Detail",
    "builtin.operator.claims.messages.Hidden": "app.relay.Hidden",
    "builtin.operator.serve.ServeData": "app.results.ServeData",
    "builtin.prune.configured.ConfiguredRetention": "domain.retention_policy.ConfiguredRetention",
    "builtin.restore.owned.TAKEN": "builtin.operator.objects.once.TAKEN",
    "cli.render.journal.Journal": "cli.render.journal.EventPrinter",
    "cli.shared.OBSERVING": "cli.legacy.OBSERVING",
    "config.setting.Known": "config.setting.KnownSettings",
    "domain.retention.Decision": "builtin.prune.rules.PruneDecision",
    "domain.verdict.Verdict": "domain.verdict.DrillVerdict",
    "pipelines.catalog.encode": "pipelines.manifests.encode",
    "pipelines.catalog.manifest_of": "pipelines.manifests.manifest_of",
    "pipelines.catalog.require_proven": "pipelines.manifests.require_proven",
    "pipelines.export.Output": "pipelines.export.ExportFile",
    "pipelines.repair.stopped.Stopped": "pipelines.repair.stopped.StoppedMembers",
    "pipelines.restore.RestoreRequest": "pipelines.restore.RestoreParameters",
    "pipelines.verify.VerifyRequest": "pipelines.verify.VerifyParameters",
    "scheduling.http.probes": "builtin.operator.probes.probes",
    "scheduling.promise.Kind": "scheduling.promise.TaskKind",
    "scheduling.promise.Record": "scheduling.promise.PromiseRecord",
    "scheduling.promise.gaps": "builtin.operator.policies.promised.gaps",
    "scheduling.promise.promises": "builtin.operator.policies.promised.promises",
    "scheduling.tasks.Kind": "scheduling.promise.TaskKind",
    "scheduling.tasks.Runner": "builtin.operator.runner.Runner",
    "testing.toy.heal.Program": "testing.toy.heal.ProgramStep",
}
_MODULES = _MOVED_BEFORE | MOVED
_NAMES = RENAMED | {f"hasteward.{old}": f"hasteward.{new}" for old, new in MOVED_NAMES.items()}
_WITH_OLD_NAMES = {old.rpartition(".")[0] for old in _NAMES} - {"hasteward"}


def moved_name(module: str, name: str) -> object:
    """The ``__getattr__`` of a module that has lost names."""
    if (now := _NAMES.get(f"{module}.{name}")) is None:
        raise AttributeError(f"module {module!r} has no attribute {name!r}")
    home, _, name = now.rpartition(".")
    return getattr(importlib.import_module(home), name)


def homes_of(old: str) -> list[str]:
    """The modules that have the names of the module `old` now; none if it has not moved."""
    package, _, module = old.rpartition(".")
    homes = _MODULES.get(old) or _MODULES.get(f"{package}.*", "")
    return [f"hasteward.{home.replace('*', module)}" for home in homes.split()]


def released_name(kind: type) -> str:
    """``module:name`` of a class as 4866807c knows it, which may be at the other end of a claim's Job."""
    top, _, path = f"{kind.__module__}.{kind.__qualname__}".partition(".")
    if top != "hasteward":
        return f"{kind.__module__}:{kind.__qualname__}"
    module, _, name = next((old for old, new in MOVED_NAMES.items() if new == path), path).rpartition(".")
    package, _, last = module.rpartition(".")
    before = {new: old for old, new in MOVED.items()}
    return f"hasteward.{before.get(module) or before.get(f'{package}.*', module).replace('*', last)}:{name}"


class NameFinder:
    """Gives the modules that have lost names their ``__getattr__``. It is the first of the finders."""

    def find_spec(self, name: str, path: Sequence[str] | None, *_: object) -> ModuleSpec | None:
        """The ordinary spec of such a module."""
        spec = PathFinder.find_spec(name, path) if name in _WITH_OLD_NAMES else None
        if spec is not None:
            vars(spec.loader)["create_module"] = _with_old_names
        return spec


def _with_old_names(spec: ModuleSpec) -> ModuleType:
    module = ModuleType(spec.name)
    vars(module)["__getattr__"] = partial(moved_name, spec.name)
    return module


class Finder:
    """Imports old modules. As the last of the finders, it is asked only for those that are gone."""

    def find_spec(self, name: str, *_: object) -> ModuleSpec | None:
        """The spec of an old module or package."""
        top, _dot, old = name.partition(".")
        if top != "hasteward":
            return None
        if is_package := any(key.startswith(f"{old}.") for key in _MODULES):
            whole = _MODULES.get(f"{old}.*", "")
            homes = [f"hasteward.{whole.removesuffix('.*')}"] if whole.endswith(".*") else []
        elif not ((homes := homes_of(old)) and all(map(_exists, homes))):
            return None
        return ModuleSpec(name, self, loader_state=homes, is_package=is_package)  # type: ignore[arg-type]  # no load_module

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        """An empty module."""
        return _with_old_names(spec)

    def exec_module(self, module: ModuleType) -> None:
        """Replace it by the new module, or fill it with the names of several. A package is never replaced:
        its modules would be loaded a second time, under their old names.
        """
        homes = [importlib.import_module(home) for home in getattr(module.__spec__, "loader_state", ())]
        if len(homes) == 1 and not hasattr(module, "__path__"):
            sys.modules[module.__name__] = homes[0]
            return
        for home in reversed(homes):
            vars(module).update({key: value for key, value in vars(home).items() if not key.startswith("__")})


def _exists(module: str) -> bool:
    from importlib.util import find_spec

    # find_spec raises if the package is missing
    return all(find_spec(name) for name in (module.rpartition(".")[0], module))
