"""The command line as it was typed, and its variants with inferred or suggested flags."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from hasteward.cli.repeated_command import repeat_command
from hasteward.cli.shared import YES
from hasteward.config.resolve import Origin, Settings, resolve_job
from hasteward.domain.suggestion import Flags, Placeholder

if TYPE_CHECKING:
    from hasteward.cli.parsing.parser import Invocation
    from hasteward.cli.session import Session
    from hasteward.domain.errors import InvalidInput

#: by setting, the value of its flag; None takes the flag away
FlagValues = dict[str, Any]


@dataclass
class TypedCommand:
    """A command line whose settings are being completed. `assumed` are the flags that were inferred."""

    asked: Invocation
    session: Session
    environ: Mapping[str, str]
    assumed: FlagValues = field(default_factory=dict)
    #: all repositories of the cluster's policy, if the first of them was assumed
    policy_repositories: tuple[str, ...] = ()
    #: why the cluster's policy has given no repository, for the error of a command that finds none
    policy_error: InvalidInput | None = None

    @property
    def changes_data(self) -> bool:
        """Whether the command can replace or remove something. Such commands are those with ``--yes``."""
        return YES in self.asked.verb.settings

    @property
    def needs_cluster(self) -> bool:
        """Whether the command requires a cluster."""
        return self.asked.verb.about_cluster and self.asked.verb.needs_cluster

    @property
    def ids(self) -> list[str]:
        """The snapshot ids on the command line, without ``latest`` and ``latest-verified``."""
        settings = self.session.settings
        given = [settings.text("snapshot")] if "snapshot" in settings else self.session.words("snapshot")
        return [word for word in given if word and not word.startswith("latest")]

    def omits(self, name: str) -> bool:
        """Return whether the command has this setting, and it is given nowhere.

        An empty flag counts as given: it is usually an unset shell variable, so no value must be guessed.
        """
        settings = self.session.settings
        return name in settings and settings.resolved(name).origin is Origin.DEFAULT

    def settings(self, flags: FlagValues) -> Settings:
        """Return the settings as they would be if `flags` were added to the typed and the assumed flags.

        The session is not changed, and the configuration's named tables are not applied.
        """
        asked = self.asked
        given = {**asked.given, **self.assumed, **flags}
        return resolve_job(asked.settings, {}, self.environ, self.session.settings.file, asked.engines, given)

    def assume(self, flags: FlagValues) -> None:
        """Update the session's settings as if the user had typed `flags`."""
        self.assumed |= flags
        self.session.assumed.update(flags)
        self.session.use(self.settings({}))

    @property
    def in_full(self) -> Invocation:
        """The invocation with the assumed flags added."""
        return replace(self.asked, given={**self.asked.given, **self.assumed})

    def suggest(self, flags: FlagValues) -> str:
        """Return the typed command line with `flags` changed, for a hint. A value of None removes a flag.

        Secrets are removed, and so are confirmations, which applied only to the typed command.
        """
        current = self.session.settings
        secrets = (value.setting.name for value in current.all() if value.setting.secret)
        removed = dict.fromkeys(("yes", "confirm", "force", "original_is_gone", "replace_table", *secrets))
        flags = removed | flags
        table = current.resolved("backups_path").table if "backups_path" in current else ""
        if table:
            flags.setdefault("backups_path", table)
        # A placeholder is no value that a setting could have.
        placeholders = {name: value for name, value in flags.items() if isinstance(value, Placeholder)}
        settings = self.settings(flags | dict.fromkeys(placeholders))
        return repeat_command(self.asked.command_words(), settings, Flags(**placeholders))
