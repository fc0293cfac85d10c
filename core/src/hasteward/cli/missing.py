"""Report all missing settings in a single error."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.builtin.policies.kinds import name_in
from hasteward.config import password
from hasteward.domain.errors import InvalidInput

if TYPE_CHECKING:
    from hasteward.cli.session import Session
    from hasteward.cli.verb import Verb
    from hasteward.config.resolve import Settings


def needs_repository(verb: Verb, settings: Settings) -> bool:
    """Whether the command opens the repository with these settings."""
    if not verb.needs_repository or "backups_path" not in settings:
        return False
    saves_nothing = "no_escrow" in settings and settings.flag("no_escrow")
    return not saves_nothing and not ("method" in settings and settings.text("method") == "native")


def require_all(verb: Verb, session: Session) -> None:
    """Raise InvalidInput if several settings are missing.

    A single one is reported by the code that reads it, because that knows more about it.
    """
    settings = session.settings
    if verb.every_setting:
        return  # config show needs no settings
    names = [one for one in ("engine", "namespace", "cluster") if verb.about_cluster]
    if needs_repository(verb, settings):
        names.append("backups_path")
    missing = [name for name in names if not settings.text(name)]
    if verb.repository_on_demand and set(missing) <= {"backups_path"}:
        return
    if "namespace" in missing and len(missing) > 1 and session.namespace:
        missing.remove("namespace")
    lacking = [settings.resolved(name).setting for name in missing]
    what = [one.flag for one in lacking]
    ways = [one.ways for one in lacking]
    declared = "backups_path" in settings and name_in(settings.text("backups_path")) is not None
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
