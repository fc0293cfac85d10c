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
        """The confirmation that the values of `dry_run`, `yes` and `confirm` give."""
        return Confirmation(
            dry_run=bool(self.values.get("dry_run")),
            agreed=bool(self.values.get("yes")),
            token=str(self.values.get("confirm") or ""),
        )

    @property
    def about(self) -> tuple[str, ...]:
        """Engine, namespace and cluster, for observers."""
        return tuple(str(self.values.get(name) or "") for name in ("engine", "namespace", "cluster"))

    @property
    def engine_options(self) -> Mapping[str, Value]:
        """The values from which the engine's observers take their options."""
        return self.values

    def argv(self, plugins: Plugins) -> tuple[str, ...]:
        """Return the command line. Secrets are left out; they must come from the environment."""
        settings = self._settings(Catalog(lambda: plugins))
        words = ["hasteward", *self.command.split()]
        for argument in self.arguments.values():
            words.extend(argument)
        for name in self.values:
            if name not in settings:
                continue
            value = settings.resolved(name)
            if value.origin is Origin.FLAG and not value.setting.secret:
                words.extend(joined_flags(value))
        return tuple(words)

    def work(self, run: Execution) -> Work:
        """Build the command's request from `values`, as if they were flags. Nothing is carried out yet."""
        catalog = Catalog(lambda: run.plugins)
        inputs = Inputs(
            self._settings(catalog), run, self.arguments, time_zone=self.time_zone, options=self.options
        )
        return catalog[self.command].work(inputs)

    def perform(self, run: Execution) -> Any:
        """Carry out the described command in this process."""
        return self.work(run).request.perform(run)

    def _settings(self, catalog: Catalog) -> Settings:
        """Resolve the command's settings from `values` alone. A non-default value counts as a flag."""
        settings = catalog.settings_of(self.command)
        engines = catalog.engine_options(self.command)
        engine_options = engines.get(str(self.values.get("engine")), ())
        given = {}
        for setting in (*settings, *engine_options):
            value = self.values.get(setting.name)
            if value not in (None, setting.default):
                given[setting.name] = Resolved(setting, value, Origin.FLAG, setting.flag)
        return resolve_job(settings, given, environ={}, file=ConfigFile(), engines=engines)
