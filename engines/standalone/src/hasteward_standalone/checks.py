"""Checks for `doctor` and `get status`: the same steps as a backup, up to the first byte."""

from __future__ import annotations

import re
from collections.abc import Iterator

from hasteward import Check, ClusterRef, EngineContext, HastewardError, short
from hasteward_sql import is_no_server
from hasteward_standalone.facts.settings import parse_settings
from hasteward_standalone.operations import operations_on

#: in the words of Docker and of Podman
_STOPPED_CONTAINER = re.compile(r"[Cc]ontainer \S+ is not running|exec sessions on running containers")


def checks(context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
    """Return the checks of ``hasteward doctor``. An error ends the list with a failed check that says why."""
    return tuple(_until_failure(context, cluster))


def down_reason(context: EngineContext, cluster: ClusterRef) -> str | None:
    """Return the error of a query if it says that the server or its container does not run, or else None."""
    try:
        # every kind of server has this query, and it needs no more privileges than a backup
        operations_on(short(context), cluster, parse_settings(context.options)).kept_data().list_kept()
    except HastewardError as error:
        if is_no_server(error.message) or _STOPPED_CONTAINER.search(error.message):
            return error.message
    return None


def _until_failure(context: EngineContext, cluster: ClusterRef) -> Iterator[Check]:
    """Yield the checks. An error ends them and becomes a final failed check."""
    try:
        yield from operations_on(context, cluster, parse_settings(context.options)).checks()
    except HastewardError as error:
        yield Check.failed("database", error)
