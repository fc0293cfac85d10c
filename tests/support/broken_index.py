"""Gives the toy engine's backups an index that cannot be created."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from hasteward import OBJECT_FAILED, RunFailed, SkippedObject, hookimpl

INDEX = SkippedObject(
    "box", "index", "by_name", "a key is duplicated", "CREATE UNIQUE INDEX by_name\n  ON t (name);"
)


def break_index(toy: Any) -> None:
    exact_restore = toy.restore

    @hookimpl
    def restore(context: Any, cluster: Any, source: Any, options: Any) -> Any:
        def approve(plan: Any) -> bool:
            is_approved = context.approve(plan)
            if is_approved and not options.may_skip:
                context.check_lease()
                raise RunFailed("index by_name cannot be created", code=OBJECT_FAILED).forcible()
            return is_approved

        outcome = exact_restore(replace(context, approve=approve), cluster, source, options)
        return outcome if outcome.planned_only else replace(outcome, skipped=(INDEX,))

    toy.restore = restore
