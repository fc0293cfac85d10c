"""Checks for `doctor`: the same steps as a backup, up to the first byte."""

from __future__ import annotations

from collections.abc import Iterator

from hasteward import Check, ClusterRef, EngineContext, HastewardError
from hasteward_standalone.facts.settings import parse_settings
from hasteward_standalone.operations import operations_on


def checks(context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
    """Return the checks of ``hasteward doctor``. An error ends the list with a failed check that says why."""
    return tuple(_until_failure(context, cluster))


def _until_failure(context: EngineContext, cluster: ClusterRef) -> Iterator[Check]:
    """Yield the checks. An error ends them and becomes a final failed check."""
    try:
        yield from operations_on(context, cluster, parse_settings(context.options)).checks()
    except HastewardError as error:
        yield Check.failed("database", error)
