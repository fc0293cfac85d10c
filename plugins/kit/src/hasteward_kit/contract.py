"""The hooks that hasteward calls in plugins. These docstrings are the reference manual.

An engine teaches hasteward one kind of database. Its four main hooks are:

* `triage` reports a cluster's health, with the evidence.
* `dump` writes a complete dump, and returns its proof.
* `restore` replaces the cluster's data, and keeps the replaced data.
* `heal` executes the steps of a repair, or undoes them.

`EngineSpec` has these four, followed by the optional hooks of an engine. `ObserverSpec` and `PluginSpec` have
the hooks for other plugins.

An engine is a subclass of `EngineSpec` whose hook methods are marked with `hookimpl`; subclassing lets a type
checker compare the signatures. It is registered in the entry-point group ``hasteward.engines`` under the name
that `EngineInfo.name` gives. Core calls a hook only on the engine that the cluster belongs to, never on all
engines, and nothing may wrap it. Arguments are passed by name; they may be added, but are never renamed or
removed. An implementation names only those that it needs (a type checker objects to that in a subclass, and
subclassing is optional).

Any other plugin (group ``hasteward.plugins``) is a module with hook functions, or subclasses `ObserverSpec`.
It can add commands and options, and observe runs; hasteward's own features do the same. Core calls the hooks
of each observer in a thread of its own, one at a time. If a hook raises or times out, core emits a warning;
the run and its result are not affected. Only `before_run` can stop a run.
"""

from hasteward.hookspecs import ObserverHooks, PluginHooks
from hasteward_commands.specs import CommandEngineHooks, CommandHooks
from hasteward_monitoring.specs import MonitoringHooks
from hasteward_pitr.specs import RecoveryEngineHooks, RecoveryHooks
from hasteward_via.specs import HostEngineHooks


class PluginSpec(PluginHooks, CommandHooks, MonitoringHooks, RecoveryHooks):
    """Hooks that any plugin may implement. It may leave out arguments that it does not need."""


class ObserverSpec(ObserverHooks, PluginSpec):
    """Hooks of a plugin that observes runs, for audit, metrics or notifications."""


class EngineSpec(CommandEngineHooks, RecoveryEngineHooks, HostEngineHooks, PluginSpec):
    """Hooks of an engine. Only `info` is required: any other missing hook is reported as unsupported."""
