"""Engines that come from no entry point, and so may claim anything about themselves."""

from __future__ import annotations

from typing import Any

from hasteward import EngineInfo
from hasteward.plugins import Engine, built_in
from hasteward.plugins.manager import check_hooks, new_manager


def made_engine(info: EngineInfo, plugin: Any, implemented: frozenset[str]) -> Engine:
    manager = new_manager(info.name, plugin)
    check_hooks(manager, built_in().declared, is_engine=True)
    return Engine(info, plugin, implemented, manager=manager)
