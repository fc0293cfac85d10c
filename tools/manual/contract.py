"""hooks.md, from the docstrings of the hooks."""

from __future__ import annotations

from collections.abc import Iterator

from api import Links, declaration
from names import find

from hasteward_kit import contract


def hooks() -> Iterator[str]:
    """The contract between core and plugins."""
    links = Links("hasteward", "hooks.md")
    yield "# Hooks"
    yield links.prose(contract.__doc__)
    yield ""
    yield "The types are in the [Python API](api.md). [The four hooks](four-hooks.md) and"
    yield "[Write a plugin](plugins.md) show the hooks in use.\n"
    for spec in (contract.EngineSpec, contract.ObserverSpec, contract.PluginSpec):
        yield f"## {spec.__name__}\n\n{links.prose(spec.__doc__)}\n"
        for base in _own_bases(spec):
            project = base.__module__.partition(".")[0].removeprefix("hasteward").removeprefix("_")
            declarer = f"Declared by the plugin `{project}`." if project else ""
            for hook in find(base.__module__, base.__name__).members():
                if hook.is_decorated("hookspec"):
                    text = (links.prose(hook.doc), declarer, links.types(hook))
                    blocks = (
                        f"### {hook.name}",
                        declaration(hook).replace("ObserverHooks", "ObserverSpec"),
                        *text,
                    )
                    yield from (f"{block}\n" for block in blocks if block)
    yield from links.targets()


def _own_bases(spec: type) -> list[type]:
    """The classes with the hooks of `spec`, core's first. Those of `PluginSpec` are shown only there."""
    shared = () if spec is contract.PluginSpec else contract.PluginSpec.__mro__
    bases = [base for base in spec.__mro__[1:-1] if base not in shared]
    return sorted(bases, key=lambda base: not base.__module__.startswith("hasteward."))
