"""The signatures of the built-in plugins, which are not checked at every start."""

from __future__ import annotations

import pluggy
import pytest

from hasteward import hookimpl
from hasteward.plugins import built_in
from hasteward.plugins.bundled import BuiltInEntryPoint, bundle
from hasteward.plugins.manager import check_signatures, new_manager, register


@pytest.mark.parametrize("entry", bundle().entry_points, ids=lambda entry: entry.value)
def test_every_hook_takes_only_declared_arguments(entry: BuiltInEntryPoint) -> None:
    _, manager = register(entry)

    check_signatures(manager, built_in().declared, vars(manager.hook))

    assert all(hook.has_spec() for hook in vars(manager.hook).values())


def test_the_check_finds_an_argument_that_is_not_declared() -> None:
    class Wrong:
        @hookimpl
        def commands(self, colour: str) -> list[str]:
            return [colour]

    with pytest.raises(pluggy.PluginValidationError, match="colour"):
        check_signatures(new_manager("wrong", Wrong()), built_in().declared, ["commands"])
