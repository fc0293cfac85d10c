"""hooks.md, from the docstrings of the hooks."""

from __future__ import annotations

from collections.abc import Iterator

from api import Links, declaration
from names import find

from hasteward import hookspecs


def hooks() -> Iterator[str]:
    """The contract between core and plugins."""
    links = Links("hasteward", "hooks.md")
    yield "# Hooks"
    yield links.prose(hookspecs.__doc__)
    yield ""
    yield "The types are in the [Python API](api.md). [Write an engine](engines.md) and"
    yield "[Write a plugin](plugins.md) show the hooks in use.\n"
    for name in ("EngineSpec", "ObserverSpec", "PluginSpec"):
        owner = find(hookspecs.__name__, name)
        yield f"## {name}\n\n{links.prose(owner.doc)}\n"
        for hook in owner.members():
            if hook.is_decorated("hookspec"):
                blocks = (f"### {hook.name}", declaration(hook), links.prose(hook.doc), links.types(hook))
                yield from (f"{block}\n" for block in blocks if block)
    yield from links.targets()
