"""The decorators and entry-point groups by which pluggy finds hooks."""

import pluggy

PROJECT = "hasteward"
ENGINE_GROUP = "hasteward.engines"
PLUGIN_GROUP = "hasteward.plugins"

#: The decorator that marks a function or method as the specification of a hook; see the hook `hookspecs`.
hookspec = pluggy.HookspecMarker(PROJECT)
#: The decorator that marks a function or method as the hook of its name. Without it, the hook is not called.
hookimpl = pluggy.HookimplMarker(PROJECT)
