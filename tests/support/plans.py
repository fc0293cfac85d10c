"""An engine that remembers the acts that it planned, so that tests can assert kinds instead of text."""

from __future__ import annotations

from typing import Any

from hasteward import hookimpl, plugins
from hasteward.domain.repair import Act, RepairPlan
from hasteward.testing.entry import FakeEntryPoint


class Planner:
    """`engine` is the plugin as core loads it; `acts` are those of its last plan of a repair."""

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
        """On whom the acts of this kind are done, in their order."""
        return [act.member for act in self.acts if act.kind == kind]
