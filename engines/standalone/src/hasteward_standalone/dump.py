"""Backs up a database or directory, depending on ``--db-type``. Only what that needs is imported."""

from __future__ import annotations

from hasteward import ClusterRef, DumpOptions, DumpProof, DumpSink, EngineContext, InvalidInput
from hasteward_standalone.facts.settings import parse_settings
from hasteward_standalone.operations import operations_on


def dump(context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions) -> DumpProof:
    """Find the container, log in, and write every section to `sink`."""
    wanted = parse_settings(context.options)
    if options.instance is not None:
        raise InvalidInput(
            "-i selects a member of a cluster, and a standalone database has none",
            hint="omit -i",
            code="member.unknown",
        )
    return operations_on(context, cluster, wanted).dump(sink, options)
