"""Turns a member's captured files into a dump: a scratch server with the same image recovers and dumps them.

The pod is a helper with an empty directory: no volume of the cluster, no permissions, no label that a Service
selects. The server only listens on a local socket, and runs without archiving, background workers and
replication. Before it starts, the unpacked bytes are verified against the capture; afterwards, the position
that it recovered to is compared with the end of the member's WAL.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from hasteward import (
    ClusterRef,
    DumpProof,
    DumpSink,
    EngineContext,
    Helper,
    PhaseStarted,
    PodRef,
    Refused,
    RestoreSource,
    RunFailed,
    Scratch,
    StepDone,
    Unproven,
    Warned,
    capture,
    capture_pod,
)
from hasteward_cnpg.collect import cluster_body
from hasteward_cnpg.collect.clusters import member_pods
from hasteward_cnpg.facts.objects import HelperFacts, helper_facts
from hasteward_cnpg.facts.scratch import (
    DATA,
    ROOM,
    RUN,
    SPACES,
    START_SERVER,
    Captured,
    captured,
    extract_plan,
    original_location,
    recovered,
    settings,
    space_for,
)
from hasteward_cnpg.resources import CAPTURE_FILE, SUPERUSER
from hasteward_sql.postgresql.collect.catalog import Globals, read_globals
from hasteward_sql.postgresql.collect.client import Login, one_line, query
from hasteward_sql.postgresql.dump import Source, choose_databases, write
from hasteward_sql.postgresql.dump.selection import report_closed
from hasteward_sql.postgresql.facts.release import Release

#: the section with the tar; the note before it repeats the catalog
_FILES = "files:pgdata"
_START_SECONDS = 24 * 3600
#: $1 data directory, $2 run directory, $3 tablespaces, $4 1 for a standby, $5 seconds, then the settings
START = (
    r"""
d=$1 r=$2 t=$3 f=$4 s=$5; shift 5
mkdir -m 700 "$r" "$t" || exit 1
echo "local all all trust" >"$r/hba.conf"; : >"$r/ident.conf"
rm -f "$d/postmaster.pid" "$d/standby.signal" "$d/recovery.signal"
if [ "$f" = 1 ]; then : >"$d/recovery.signal"; fi
for l in "$d"/pg_tblspc/*; do
  if [ -d "$l" ] && [ ! -L "$l" ]; then mv "$l" "$t/" && ln -s "$t/${l##*/}" "$l" || exit 1; fi
done
o=; for c do o="$o -c $c"; done
# recovery needs at least the member's own values of these settings
for p in max_prepared_transactions:max_prepared_xacts max_connections:max_connections \
    max_locks_per_transaction:max_locks_per_xact; do
  v=$(pg_controldata "$d" 2>/dev/null | sed -n "s/^${p#*:} setting: *//p")
  if [ -n "$v" ]; then o="$o -c ${p%%:*}=$v"; fi
done
"""
    + START_SERVER
)
#: the version, and how far the server has recovered
POSITION_SQL = """
SELECT json_build_object('number', current_setting('server_version_num')::int,
 'text', current_setting('server_version'), 'lsn', pg_current_wal_insert_lsn()::text,
 'prepared', (SELECT count(*) FROM pg_prepared_xacts))
"""


def extract(context: EngineContext, cluster: ClusterRef, source: RestoreSource, sink: DumpSink) -> DumpProof:
    """Show the plan, recover the files in a scratch server, and write its dump to `sink`."""
    found = _captured(source)
    facts = _helper_facts(context, cluster, found)
    name = f"hasteward-{cluster.name}-scratch-{context.run.id[-8:]}"
    plan = extract_plan(cluster, found, source.snapshot_id, facts.image, name)
    if not context.approve(plan):
        return DumpProof(found.member, source.manifest.server_version, (), planned_only=True)
    helper = Helper(
        name=name,
        image=facts.image,
        mounts=(),
        user=facts.user,
        group=facts.group,
        account=facts.account,
        scratch=(Scratch(ROOM, space_for(found)),),
        pull_secrets=facts.pull_secrets,
        tolerations=facts.tolerations,
        provisions=facts.provisions,
    )
    with capture_pod(context, cluster, source, helper=helper, section=_FILES, folder=DATA) as pod:
        _start(context, pod, found)
        return _dump(context, pod, source, sink, found)


def _captured(source: RestoreSource) -> Captured:
    try:
        found = captured(source.manifest)
    except (ValueError, KeyError, TypeError) as error:
        raise Unproven(
            f"the manifest of capture {source.snapshot_id[:8]} is invalid: {error}",
            hint=_raw(source),
            code="extract.manifest",
        ) from error
    if source.manifest.section(_FILES) is None:
        raise Unproven(f"capture {source.snapshot_id[:8]} has no {CAPTURE_FILE}", code="extract.manifest")
    return found


def _raw(source: RestoreSource) -> str:
    ordinal = source.manifest.path.rpartition("/")[2].partition("-")[0]
    return (
        f"the files themselves: hasteward export -i {ordinal} --snapshot {source.snapshot_id[:8]} --raw"
        " -o FILE.tar"
    )


def _helper_facts(context: EngineContext, cluster: ClusterRef, found: Captured) -> HelperFacts:
    """The user and image for the pod: the captured member's own image, if known."""
    body = cluster_body(context, cluster)
    pods = member_pods(context, cluster)
    try:
        facts = helper_facts(body, None, pods)
    except ValueError as error:
        raise Refused(
            f"no scratch server can run: {error}",
            hint="set spec.imageName of the Cluster, or start one member",
            code="extract.no_image",
        ) from error
    return replace(facts, image=found.image or facts.image)


def _start(context: EngineContext, pod: PodRef, found: Captured) -> None:
    context.reporter.emit(PhaseStarted("extract", f"recovering the files of {found.member} in {pod.name}"))
    numbers = [str(int(found.follows)), str(_START_SECONDS)]
    argv = ["env", "LC_ALL=C", "sh", "-c", START, "sh", DATA, RUN, SPACES, *numbers, *settings(found)]
    answer = capture(context, pod, argv)
    if answer.exit_status != 0:
        raise RunFailed(
            f"the captured files of {found.member} cannot be recovered:"
            f" {one_line(answer.stderr) or 'no message'}",
            hint=f"hasteward export -i {found.member.rpartition('-')[2]} --raw -o FILE.tar   (exports the"
            " files themselves)",
            code="extract.not_recovered",
        )


def _dump(
    context: EngineContext, pod: PodRef, source: RestoreSource, sink: DumpSink, found: Captured
) -> DumpProof:
    login = Login(pod, SUPERUSER, host=RUN)
    server: dict[str, Any] = query(context, login, POSITION_SQL)
    why = recovered(server["lsn"], found)
    if why:
        raise Unproven(
            f"the scratch server lacks data of {found.member}: {why}",
            hint=_raw(source),
            code="extract.short",
        )
    context.reporter.emit(StepDone("extract", f"the files of {found.member} recovered to {server['lsn']}"))
    if server["prepared"]:
        text = f"the dump lacks {server['prepared']} prepared transactions of {found.member}"
        context.reporter.emit(Warned("extract.prepared", text))
    shared = _as_on_the_member(read_globals(context, login), found)
    choice = choose_databases(shared)
    report_closed(context, shared, choice)
    release = Release(str(server["text"]), int(server["number"]))
    scratch = Source(login, release, in_recovery=False)
    writer, catalog = write(context, scratch, sink, shared, choice)
    position = {
        "primary": "",
        "timeline": found.timeline,
        "lsn": None if found.end is None else str(found.end),
        "extracted_from": source.snapshot_id,
    }
    return DumpProof(found.member, release.text, writer.sections, catalog | position)


def _as_on_the_member(shared: Globals, found: Captured) -> Globals:
    spaces = tuple(
        {**row, "location": original_location(str(row["location"]), found.tablespaces)}
        for row in shared.tablespaces
    )
    return replace(shared, tablespaces=spaces)
