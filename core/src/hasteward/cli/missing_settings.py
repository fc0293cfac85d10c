"""Report all missing settings in a single error."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.config import password
from hasteward.domain.capability import Capability
from hasteward.domain.errors import SettingMissing

if TYPE_CHECKING:
    from hasteward.cli.command import Command
    from hasteward.cli.inputs import Inputs


def require_all(command: Command, inputs: Inputs) -> None:
    """Raise one InvalidInput that names all missing settings, if several are missing.

    A single missing setting is reported by the code that reads it, which can give a better hint.
    """
    settings = inputs.settings
    required = _required_settings(command, inputs)
    missing = [name for name in required if not settings.text(name)]
    if command.repository_on_demand and set(missing) <= {"backups_path"}:
        return  # the command may turn out to need no repository
    if "namespace" in missing and len(missing) > 1 and inputs.namespace:
        missing.remove("namespace")  # the kubeconfig's context or the host's name supplies it
    missing_settings = [settings.resolved(name).setting for name in missing]
    what = [setting.flag for setting in missing_settings]
    ways = [setting.ways for setting in missing_settings]
    is_from_plugin = "backups_path" in settings and inputs.lookup(settings.text("backups_path"))
    needs_password = "backups_path" in required and not is_from_plugin
    if needs_password and not any(settings.resolved(name).value for name in password.WAYS):
        what.append("the repository's password")
        ways.append(f"{settings.resolved(password.FILE).setting.ways} or RESTIC_PASSWORD")
    if len(what) > 1:
        if "engine" in required and settings.text("engine"):
            # This raises for an unknown engine, for which the missing settings would not help.
            inputs.execution.plugins.engine(settings.text("engine"))
        raise SettingMissing(
            f"{', '.join(what[:-1])} and {what[-1]} are required",
            hint=f"give {'; '.join(ways)}",
            code="setting.missing",
        ).named(missing[0])


def _required_settings(command: Command, inputs: Inputs) -> list[str]:
    """Return the names of the settings that the command needs to find its cluster and its repository."""
    needs_cluster = command.about_cluster and command.needs_cluster
    names = ["engine", "namespace", "cluster"] if needs_cluster else []
    if not command.opens_repository(inputs.settings):
        return names
    if needs_cluster:
        engine = inputs.execution.plugins.engines.get(inputs.settings.text("engine"))
        if engine and engine.supports(Capability.NATIVE):
            # if the engine makes only native backups, asking for a repository would not help
            engine.require(Capability.DUMP)
    return [*names, "backups_path"]
