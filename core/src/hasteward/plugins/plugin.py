"""A single plugin, loaded or broken, and the observers that a plugin provides."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, cast

import pluggy

from hasteward.domain.errors import InvalidInput
from hasteward.domain.option import OptionSpec, Value
from hasteward.hookspecs import (
    ENGINE_GROUP,
    CommandSpec,
    ObserverHooks,
)
from hasteward.plugins.bundled import BuiltInEntryPoint
from hasteward.plugins.declarations import CORE_HOOKS, Declarations
from hasteward.plugins.entry_points import EntryPoint
from hasteward.plugins.manager import call_hook, check_hooks, implements_hook, new_manager

if TYPE_CHECKING:
    from hasteward.ports.kubernetes import Kubernetes
    from hasteward.ports.request import Access, RepositoryRequest


#: A function that finds the address, the password and the credentials of a named repository.
Lookup = Callable[["Kubernetes", "Access"], "RepositoryRequest"]
#: seconds that core waits for a hook of an observer
OBSERVER_SECONDS = 10.0


@dataclass(frozen=True, slots=True)
class Broken:
    """A plugin that could not be loaded, and the reason. `is_project` stands for a whole bundled project."""

    name: str
    origin: str
    reason: str
    is_engine: bool = False
    is_project: bool = False


class Observer:
    """A plugin that observes runs. `seconds` is how long core waits for one of its hooks."""

    def __init__(self, name: str, manager: pluggy.PluginManager, seconds: float = OBSERVER_SECONDS) -> None:
        self.name = name
        self.seconds = seconds
        self._manager = manager

    @property
    def must_approve(self) -> bool:
        """Whether a run is refused unless the observer's ``before_run`` has returned."""
        return getattr(self._manager.get_plugin(self.name), "must_approve", False)

    def implements(self, hook: str) -> bool:
        """Return whether the plugin implements `hook`."""
        return implements_hook(self._manager, hook)

    def call(self, hook: str, **kwargs: Any) -> None:
        """Call `hook`; exceptions propagate."""
        getattr(self._manager.hook, hook)(**kwargs)


def observer(
    name: str, plugin: ObserverHooks, seconds: float = OBSERVER_SECONDS, declared: Declarations = CORE_HOOKS
) -> Observer:
    """Wrap an observer that does not come from an entry point; its signatures are checked as well."""
    manager = new_manager(name, plugin)
    check_hooks(manager, declared, is_engine=False)
    return Observer(name, manager, seconds)


class Plugin:
    """A loaded plugin or engine, with the hooks that any plugin may implement."""

    def __init__(self, entry: EntryPoint, manager: pluggy.PluginManager, declared: Declarations) -> None:
        """Check the plugin's hooks against the `declared` hooks, and ask for its commands and options."""
        self.name = entry.name
        self.origin = entry.value
        self.is_engine = entry.group == ENGINE_GROUP
        self.is_built_in = isinstance(entry, BuiltInEntryPoint)
        #: False for a plugin of which the build has kept only the declarations
        self.is_installed = not isinstance(entry, BuiltInEntryPoint) or entry.is_installed
        check_hooks(manager, declared, is_engine=self.is_engine, is_built_in=self.is_built_in)
        self._manager = manager
        self._declared = declared
        callers = manager.get_hookcallers(manager.get_plugin(entry.name)) or ()
        #: the names of the hooks that the plugin implements
        self.hooks = tuple(sorted(hook.name for hook in callers))
        if self.is_built_in and not self.hooks:
            # Its file is empty or gone. A run would otherwise go on without the plugin's safety checks.
            raise InvalidInput(f"the module {entry.value} has no hooks")
        self.commands: tuple[CommandSpec, ...] = tuple(self.call("commands") or ())
        self.options: tuple[OptionSpec, ...] = tuple(self.call("options") or ())

    def call(self, hook: str, **kwargs: Any) -> Any:
        """Call `hook` and return its result, or None if the plugin does not implement the hook."""
        return call_hook(self._manager, hook, kwargs) if hook in self.hooks else None

    def observers(
        self, options: Mapping[str, Value], log: Callable[[str], None], *, of_part: bool = False
    ) -> list[Observer]:
        """Create the plugin's observers for one run, passing it the run's `options` and a `log` function.

        `of_part` means that the run is part of a larger run. Observers with ``whole_runs_only`` are then left
        out. An observer's ``patience`` is how many seconds core waits for each of its hooks.
        """
        implementations = self.call("observers", options=options, log=log) or {}
        observers = []
        for name, implementation in implementations.items():
            if of_part and getattr(implementation, "whole_runs_only", False):
                continue
            seconds = getattr(implementation, "patience", OBSERVER_SECONDS)
            observers.append(observer(name, implementation, seconds, self._declared))
        return observers

    def repository(self, location: str) -> Lookup | None:
        """Return a function that looks up the repository `location`, or None if it is not this plugin's."""
        return cast("Lookup | None", self.call("repository", location=location))

    def repository_missing(self, request: RepositoryRequest) -> str:
        """Return the plugin's advice on how to get a deleted or replaced repository back, or ""."""
        advice = self.call("repository_missing", request=request) or ""
        # `str` would turn the commands of a Hint into plain text
        return advice if isinstance(advice, str) else str(advice)
