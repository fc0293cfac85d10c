"""An engine that remembers the acts that it planned, so that tests can assert kinds instead of text."""

from __future__ import annotations

from typing import Any

from hasteward import hookimpl, plugins
from hasteward.domain.repair import Act, RepairPlan
from hasteward_testing.entry import FakeEntryPoint


class Planner:
    """Wraps a plugin: `engine` is the loaded engine, and `acts` are the acts of its last repair plan."""

    def __init__(self, plugin: Any) -> None:
        self.acts: list[Act] = []
        acts = self.acts

        class Recording(type(plugin)):
            @hookimpl
            def plan(self, context: Any, cluster: Any, report: Any, targets: Any) -> RepairPlan:
                plan = plugin.plan(context, cluster, report, targets)
                acts[:] = [act for treatment in plan.treatments for act in treatment.acts]
                return plan

        name = plugin.info().name
        self.engine = plugins.load([FakeEntryPoint(name, Recording())]).engine(name)

    def kinds(self) -> list[str]:
        return [act.kind for act in self.acts]

    def members(self, kind: str) -> list[str]:
        """Return the member of each act of this kind, in the plan's order."""
        return [act.member for act in self.acts if act.kind == kind]
