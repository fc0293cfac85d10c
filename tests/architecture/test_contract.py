"""The hookspecs are the reference manual, so every hook is documented and every capability has its hook."""

from __future__ import annotations

import inspect

from hasteward import EngineSpec, ObserverSpec, PluginSpec, hookspecs
from hasteward.domain.capability import Capability


def hooks() -> dict[str, object]:
    return {
        name: member
        for owner in (PluginSpec, ObserverSpec, EngineSpec)
        for name, member in inspect.getmembers(owner)
        if hasattr(member, f"{hookspecs.PROJECT}_spec")
    }


def test_every_hook_is_documented() -> None:
    undocumented = [name for name, hook in hooks().items() if not inspect.getdoc(hook)]

    assert undocumented == []


def test_every_hook_that_touches_a_cluster_states_its_obligations() -> None:
    silent = [
        name
        for name, hook in hooks().items()
        if name in set(Capability) and "MUST" not in inspect.getdoc(hook)
    ]

    assert silent == []


def test_every_capability_is_a_hook() -> None:
    capabilities = {capability.value for capability in Capability}

    assert capabilities <= set(hooks())


def test_every_argument_of_a_hook_has_a_type() -> None:
    untyped = [
        f"{name}({parameter.name})"
        for name, hook in hooks().items()
        for parameter in inspect.signature(hook).parameters.values()
        if parameter.name != "self" and parameter.annotation is parameter.empty
    ]

    assert untyped == []
