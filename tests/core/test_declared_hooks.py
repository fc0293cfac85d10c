"""A plugin declares hooks of its own, which other plugins and engines implement."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from hasteward import EngineInfo, EngineSpec, Plugins, PluginSpec, hookimpl, hookspec
from hasteward.hookspecs import ENGINE_GROUP, PLUGIN_GROUP
from hasteward.plugins import built_in, load
from hasteward.testing import FakeEntryPoint


class CostHooks:
    @hookspec
    def price(self, gigabytes: int) -> int:
        """Return what storing that much costs."""
        raise NotImplementedError


class SizeHooks(EngineSpec):
    @hookspec
    def gigabytes(self, cluster: str) -> int:
        """Return the size of a cluster."""
        raise NotImplementedError


class Costs(PluginSpec):
    @hookimpl
    def hookspecs(self) -> tuple[object, ...]:
        return (CostHooks, SizeHooks)


class Cloud:
    @hookimpl
    def price(self, gigabytes: int) -> int:
        return 3 * gigabytes


class Sized(EngineSpec):
    @hookimpl
    def info(self) -> EngineInfo:
        return EngineInfo("sized", "an engine that knows its size")

    @hookimpl
    def gigabytes(self, cluster: str) -> int:
        return len(cluster)


def loaded(**plugins: Any) -> Plugins:
    entries = [
        FakeEntryPoint(name, plugin, group=ENGINE_GROUP if name == "sized" else PLUGIN_GROUP)
        for name, plugin in plugins.items()
    ]
    return load(entries, after=built_in())


def reasons(plugins: Plugins) -> dict[str, str]:
    return {broken.name: broken.reason for broken in plugins.broken}


def test_a_declared_hook_reaches_plugins_and_engines_whichever_loads_first() -> None:
    plugins = loaded(a_cloud=Cloud, costs=Costs, z_cloud=Cloud, sized=Sized)

    assert reasons(plugins) == {}
    assert plugins.collect("price", gigabytes=2) == [6, 6]
    assert plugins.engine("sized").supports("gigabytes")
    assert plugins.engine("sized").hooks.gigabytes("shop") == 4


def test_a_disabled_plugin_does_not_answer_a_declared_hook(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HASTEWARD_DISABLE_PLUGINS", "a_cloud")

    assert loaded(a_cloud=Cloud, costs=Costs, z_cloud=Cloud).collect("price", gigabytes=1) == [3]


def test_a_hook_that_nobody_declares_is_an_error_unless_it_is_optional() -> None:
    optional = SimpleNamespace(price=hookimpl(optionalhook=True)(lambda gigabytes: gigabytes))

    problems = reasons(loaded(cloud=Cloud, optional=optional))

    assert list(problems) == ["cloud"]
    assert "unknown hook 'price'" in problems["cloud"]


def test_the_signature_of_a_declared_hook_is_checked() -> None:
    wrong = SimpleNamespace(price=hookimpl(lambda megabytes: megabytes))

    assert "{'megabytes'}" in reasons(loaded(costs=Costs, wrong=wrong))["wrong"]


@pytest.mark.parametrize("hook", ["gigabytes", "kept", "site"])
def test_a_plugin_implements_neither_the_hooks_of_engines_nor_those_of_the_adapters(hook: str) -> None:
    plugin = SimpleNamespace(**{hook: hookimpl(lambda: None)})

    assert f"unknown hook {hook!r}" in reasons(loaded(costs=Costs, other=plugin))["other"]


@pytest.mark.parametrize(
    ("hook", "owner"),
    [("price", "the plugin costs"), ("dump", "hasteward"), ("send", "the plugin monitoring")],
)
def test_a_hook_is_declared_only_once(hook: str, owner: str) -> None:
    namespace = SimpleNamespace(**{hook: hookspec(lambda: None)})
    plugin = SimpleNamespace(hookspecs=hookimpl(lambda: (namespace,)))

    problems = reasons(loaded(costs=Costs, second=plugin))

    assert problems == {"second": f"InvalidInput: it declares the hook {hook}(), which {owner} has declared"}


def test_a_declaration_without_a_marked_hook_is_an_error() -> None:
    plugin = SimpleNamespace(hookspecs=hookimpl(lambda: (Cloud,)))

    assert "Cloud, in which nothing is marked @hookspec" in reasons(loaded(forgetful=plugin))["forgetful"]


def test_a_hook_that_wants_only_the_first_result_gets_it_whole() -> None:
    namespace = SimpleNamespace(region=hookspec(firstresult=True)(lambda: None))
    plugin = SimpleNamespace(hookspecs=hookimpl(lambda: (namespace,)), region=hookimpl(lambda: "north"))

    assert loaded(regions=plugin).collect("region") == ["north"]


@pytest.mark.parametrize("style", ["wrapper", "hookwrapper"])
def test_a_wrapper_is_refused(style: str) -> None:
    def before_run() -> Any:
        return (yield)

    plugin = SimpleNamespace(before_run=hookimpl(**{style: True})(before_run))

    assert "before_run() is marked as a wrapper" in reasons(loaded(wrapping=plugin))["wrapping"]
