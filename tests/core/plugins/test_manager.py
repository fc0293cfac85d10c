"""Finding the hooks of a plugin."""

from __future__ import annotations

from types import ModuleType
from typing import Any

from hasteward import hookimpl, hookspec
from hasteward.plugins.declarations import with_hooks_of
from hasteward.plugins.manager import call_hook, new_manager


class Lazy:
    """Like the settings of a web framework before they are configured."""

    def __getattribute__(self, name: str) -> Any:
        raise RuntimeError("not configured")


def test_a_lazy_object_in_a_module_is_not_touched() -> None:
    module = ModuleType("freeze")
    vars(module).update(settings=Lazy(), commands=hookimpl(lambda: ["one"]), frozen=hookspec(lambda: None))

    assert call_hook(new_manager("freeze", module), "commands", {}) == ["one"]
    assert list(with_hooks_of({}, [module], "freeze")) == ["frozen"]


def test_every_kind_of_method_is_found() -> None:
    class Base:
        @hookimpl
        def inherited(self) -> None: ...

    class Plugin(Base):
        __slots__ = ("in_slot",)

        def __init__(self) -> None:
            self.in_slot = self.bound = Base().inherited

        @hookimpl
        @staticmethod
        def static() -> None: ...

        @classmethod
        @hookimpl
        def of_class(cls) -> None: ...

    found = vars(new_manager("methods", Plugin()).hook)

    assert set(found) == {"inherited", "in_slot", "bound", "static", "of_class"}
