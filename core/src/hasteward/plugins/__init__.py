"""Load plugins from entry points, and call the hooks of engines and observers.

Each entry point is imported, registered and checked separately: a plugin that fails is reported by
``hasteward engines``, and the others still work.
"""

from hasteward.plugins.engine import Engine
from hasteward.plugins.entry_points import DISABLE_VARIABLE, EntryPoint, installed_entry_points, switched_off
from hasteward.plugins.plugin import OBSERVER_SECONDS, Broken, Lookup, Observer, Plugin, observer
from hasteward.plugins.registry import INSTALL_AN_ENGINE, NO_PLUGINS, Plugins, built_in, load

__all__ = [
    "DISABLE_VARIABLE",
    "INSTALL_AN_ENGINE",
    "NO_PLUGINS",
    "OBSERVER_SECONDS",
    "Broken",
    "Engine",
    "EntryPoint",
    "Lookup",
    "Observer",
    "Plugin",
    "Plugins",
    "built_in",
    "installed_entry_points",
    "load",
    "observer",
    "switched_off",
]
