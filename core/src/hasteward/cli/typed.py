"""The command line as it was typed, and with other flags: those that are known, or that a hint suggests."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from hasteward.cli.shared import YES
from hasteward.cli.suggested import repeated
from hasteward.config.resolve import Origin, Settings, resolve_job

if TYPE_CHECKING:
    from hasteward.cli.parser import Invocation
    from hasteward.cli.session import Session
    from hasteward.domain.errors import InvalidInput

#: by setting, the value of its flag; None takes the flag away
Flags = dict[str, Any]


@dataclass
class TypedCommand:
    """`assumed` are the flags that were not typed, because their values are known."""

    asked: Invocation
    session: Session
    environ: Mapping[str, str]
    assumed: Flags = field(default_factory=dict)
    #: all repositories of the cluster's policy, if the first of them was assumed
    policy_repositories: tuple[str, ...] = ()
    #: why the cluster's policy has given no repository, for the error of a command that finds none
    policy_error: InvalidInput | None = None

    @property
    def changes_data(self) -> bool:
        """Whether the command can replace or remove something."""
        return YES in self.asked.verb.settings

    @property
    def needs_cluster(self) -> bool:
        """Whether the command cannot do without one."""
        return self.asked.verb.about_cluster and self.asked.verb.needs_cluster

    @property
    def ids(self) -> list[str]:
        """The ids of snapshots in it."""
        settings = self.session.settings
        given = [settings.text("snapshot")] if "snapshot" in settings else self.session.words("snapshot")
        return [word for word in given if word and not word.startswith("latest")]

    def omits(self, name: str) -> bool:
        """Whether a setting is given nowhere. An empty flag is usually a shell variable that was not set."""
        settings = self.session.settings
        return name in settings and settings.resolved(name).origin is Origin.DEFAULT

    def settings(self, flags: Flags) -> Settings:
        """The settings with these flags too, without what their names stand for."""
        asked, given = self.asked, {**self.asked.given, **self.assumed, **flags}
        return resolve_job(asked.settings, {}, self.environ, self.session.settings.file, asked.engines, given)

    def assume(self, flags: Flags) -> None:
        """Go on as if these were typed."""
        self.assumed |= flags
        self.session.assumed.update(flags)
        self.session.use(self.settings({}))

    @property
    def in_full(self) -> Invocation:
        """With the assumed flags."""
        return replace(self.asked, given={**self.asked.given, **self.assumed})

    def suggest(self, flags: Flags) -> str:
        """The command with these flags, for the hint that ends the run. What was confirmed for the typed
        command is not confirmed for this one.
        """
        current = self.session.settings
        secrets = (value.setting.name for value in current.all() if value.setting.secret)
        flags = dict.fromkeys(("yes", "confirm", "force", "original_is_gone", *secrets)) | flags
        if "backups_path" in current and (table := current.resolved("backups_path").table):
            flags.setdefault("backups_path", table)
        words = [word for argument in self.asked.arguments.values() for word in argument]
        # it is complete, and the flags of this run's cluster would lead it back there
        self.session.console.complete = lambda command: command
        return repeated([*self.asked.command.split(), *words], self.settings(flags))
