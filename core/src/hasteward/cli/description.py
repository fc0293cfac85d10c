"""Work that a program describes: a command, and values for its settings."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from hasteward.app.execution import Execution
from hasteward.cli.catalog import Catalog
from hasteward.cli.command import Work
from hasteward.cli.flags import joined_flags
from hasteward.cli.inputs import Inputs
from hasteward.config.file import ConfigFile
from hasteward.config.resolve import Origin, Resolved, Settings, resolve_job
from hasteward.domain.option import Value
from hasteward.plugins import Plugins
from hasteward.ports.request import Confirmation


@dataclass(frozen=True, slots=True)
class Description:
    """A request for any command. It can be carried out here, or by its command line in another process.

    `values` are by the names of the settings; others have their defaults, whatever the environment says. An
    engine's option for other commands is left out. `time_zone`, `options` and `arguments` are those of
    `Inputs`.
    """

    command: str
    values: Mapping[str, Value]
    time_zone: str = ""
    options: Mapping[str, Mapping[str, Value]] | None = None
    arguments: Mapping[str, tuple[str, ...]] = field(default_factory=dict)

    @property
    def confirmation(self) -> Confirmation:
        """What `values` confirm."""
        dry_run, agreed, token = map(self.values.get, ("dry_run", "yes", "confirm"))
        return Confirmation(bool(dry_run), bool(agreed), token=str(token or ""))

    @property
    def about(self) -> tuple[str, ...]:
        """Engine, namespace and cluster, for observers."""
        return tuple(str(self.values.get(name) or "") for name in ("engine", "namespace", "cluster"))

    @property
    def engine_options(self) -> Mapping[str, Value]:
        """For the observers of the engine."""
        return self.values

    def argv(self, plugins: Plugins) -> tuple[str, ...]:
        """The command line. Secrets are left out; they must come from the environment."""
        settings = self._settings(Catalog(lambda: plugins))
        given = (settings.resolved(name) for name in self.values if name in settings)
        shown = (one for one in given if one.origin is Origin.FLAG and not one.setting.secret)
        words = (*self.command.split(), *(word for one in self.arguments.values() for word in one))
        return ("hasteward", *words, *(word for one in shown for word in joined_flags(one)))

    def work(self, run: Execution) -> Work:
        """Let the command make its request."""
        catalog = Catalog(lambda: run.plugins)
        inputs = Inputs(
            self._settings(catalog), run, self.arguments, time_zone=self.time_zone, options=self.options
        )
        return catalog[self.command].work(inputs)

    def perform(self, run: Execution) -> Any:
        """Carry it out."""
        return self.work(run).request.perform(run)

    def _settings(self, catalog: Catalog) -> Settings:
        own, engines = catalog.settings_of(self.command), catalog.engine_options(self.command)
        accepted = (*own, *engines.get(str(self.values.get("engine")), ()))
        given = {
            one.name: Resolved(one, value, Origin.FLAG, one.flag)
            for one in accepted
            if (value := self.values.get(one.name)) not in (None, one.default)
        }
        return resolve_job(own, given, {}, ConfigFile(), engines)
