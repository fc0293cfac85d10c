"""Report all missing settings in a single error."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.config import password
from hasteward.domain.capability import Capability
from hasteward.domain.errors import InvalidInput

if TYPE_CHECKING:
    from hasteward.cli.command import Command
    from hasteward.cli.inputs import Inputs


def require_all(command: Command, inputs: Inputs) -> None:
    """Raise InvalidInput if several settings are missing.

    A single one is reported by the code that reads it, because that knows more about it.
    """
    settings = inputs.settings
    names = [
        one for one in ("engine", "namespace", "cluster") if command.about_cluster and command.needs_cluster
    ]
    if command.opens_repository(settings):
        engine = inputs.execution.plugins.engines.get(settings.text("engine")) if names else None
        if engine and engine.supports(Capability.NATIVE):
            # if it makes only native backups, no repository would help
            engine.require(Capability.DUMP)
        names.append("backups_path")
    missing = [name for name in names if not settings.text(name)]
    if command.repository_on_demand and set(missing) <= {"backups_path"}:
        return
    if "namespace" in missing and len(missing) > 1 and inputs.namespace:
        missing.remove("namespace")
    lacking = [settings.resolved(name).setting for name in missing]
    what = [one.flag for one in lacking]
    ways = [one.ways for one in lacking]
    declared = "backups_path" in settings and inputs.lookup(settings.text("backups_path"))
    if (
        "backups_path" in names
        and not declared
        and not any(settings.resolved(one).value for one in password.WAYS)
    ):
        what.append("the repository's password")
        ways.append(f"{settings.resolved(password.FILE).setting.ways} or RESTIC_PASSWORD")
    if len(what) > 1:
        raise InvalidInput(
            f"{', '.join(what[:-1])} and {what[-1]} are required",
            hint=f"give {'; '.join(ways)}",
            code="setting.missing",
        )
