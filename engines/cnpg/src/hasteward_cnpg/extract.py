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
    Hint,
    PhaseStarted,
    Placeholder,
    PodRef,
    Refused,
    RestoreSource,
    RunFailed,
    Scratch,
    StepDone,
    Suggestion,
    Unproven,
    Warned,
    capture,
    capture_pod,
)
from hasteward_cnpg.collect.clusters import member_pods
from hasteward_cnpg.collect.triage import cluster_body
from hasteward_cnpg.facts.objects import HelperFacts, helper_facts
from hasteward_cnpg.facts.scratch import (
    DATA,
    ROOM,
    RUN,
    SPACES,
    START_SERVER,
    Captured,
    extract_plan,
    original_location,
    parse_capture,
    recovery_shortfall,
    settings,
    space_for,
)
from hasteward_cnpg.resources import CAPTURE_FILE, SUPERUSER
from hasteward_sql.postgresql import (
    Login,
    Release,
    ServerGlobals,
    Source,
    choose_databases,
    one_line,
    query,
    read_globals,
    report_closed,
    write,
)

#: the section with the tar; the note before it repeats the catalog
_FILES_SECTION = "files:pgdata"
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
    files = _read_capture_manifest(source)
    facts = _helper_facts(context, cluster, files)
    name = f"hasteward-{cluster.name}-scratch-{context.run.id[-8:]}"
    plan = extract_plan(cluster, files, source.snapshot_id, facts.image, name)
    if not context.approve(plan):
        return DumpProof(files.member, source.manifest.server_version, (), planned_only=True)
    helper = Helper(
        name=name,
        image=facts.image,
        mounts=(),
        user=facts.user,
        group=facts.group,
        account=facts.account,
        scratch=(Scratch(ROOM, space_for(files)),),
        pull_secrets=facts.pull_secrets,
        tolerations=facts.tolerations,
        provisions=facts.provisions,
    )
    with capture_pod(context, cluster, source, helper=helper, section=_FILES_SECTION, folder=DATA) as pod:
        _start_scratch_server(context, pod, files)
        return _dump_scratch_server(context, pod, source, sink, files)


def _read_capture_manifest(source: RestoreSource) -> Captured:
    """Return what the manifest says about the captured files. Raise Unproven if it is invalid or has no
    tar.
    """
    try:
        files = parse_capture(source.manifest)
    except (ValueError, KeyError, TypeError) as error:
        raise Unproven(
            f"the manifest of capture {source.snapshot_id[:8]} is invalid: {error}",
            hint=_raw_export_hint(source),
            code="extract.manifest",
        ) from error
    if source.manifest.section(_FILES_SECTION) is None:
        raise Unproven(
            f"capture {source.snapshot_id[:8]} has no {CAPTURE_FILE}",
            hint="`hasteward export --raw` writes the files as they were saved",
            code="extract.manifest",
        )
    return files


def _raw_export_hint(source: RestoreSource) -> str:
    """Return a hint with the command that exports the captured files as they are, without recovering them."""
    file_name = source.manifest.path.rpartition("/")[2]
    # The name of a capture's file begins with the member's number and a hyphen.
    ordinal, _, _ = file_name.partition("-")
    return Hint(
        "the files themselves: ",
        Suggestion(
            "export",
            instance=ordinal,
            snapshot=source.snapshot_id[:8],
            raw=True,
            file=Placeholder("FILE.tar"),
        ),
    )


def _helper_facts(context: EngineContext, cluster: ClusterRef, files: Captured) -> HelperFacts:
    """Return the user and image for the scratch pod, preferring the image that the captured member had."""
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
    return replace(facts, image=files.image or facts.image)


def _start_scratch_server(context: EngineContext, pod: PodRef, files: Captured) -> None:
    """Start PostgreSQL on the unpacked files in the scratch pod, and wait until it has recovered them."""
    context.reporter.emit(PhaseStarted("extract", f"recovering the files of {files.member} in {pod.name}"))
    standby_flag = str(int(files.follows))
    script_args = [DATA, RUN, SPACES, standby_flag, str(_START_SECONDS), *settings(files)]
    argv = ["env", "LC_ALL=C", "sh", "-c", START, "sh", *script_args]
    answer = capture(context, pod, argv)
    if answer.exit_status != 0:
        raise RunFailed(
            f"the captured files of {files.member} cannot be recovered:"
            f" {one_line(answer.stderr) or 'no message'}",
            hint=Hint(
                Suggestion(
                    "export", instance=files.member.rpartition("-")[2], raw=True, file=Placeholder("FILE.tar")
                ),
                "   (exports the files themselves)",
            ),
            code="extract.not_recovered",
        )


def _dump_scratch_server(
    context: EngineContext, pod: PodRef, source: RestoreSource, sink: DumpSink, files: Captured
) -> DumpProof:
    """Dump the scratch server that has recovered the captured files.

    Raise Unproven if its recovery stopped before the end of the member's WAL: the dump would lack commits.
    """
    login = Login(pod, SUPERUSER, host=RUN)
    server: dict[str, Any] = query(context, login, POSITION_SQL)
    shortfall = recovery_shortfall(server["lsn"], files)
    if shortfall:
        raise Unproven(
            f"the scratch server lacks data of {files.member}: {shortfall}",
            hint=_raw_export_hint(source),
            code="extract.short",
        )
    context.reporter.emit(StepDone("extract", f"the files of {files.member} recovered to {server['lsn']}"))
    if server["prepared"]:
        text = f"the dump lacks {server['prepared']} prepared transactions of {files.member}"
        context.reporter.emit(Warned("extract.prepared", f"{text}; `hasteward export --raw` has them"))
    server_globals = _with_original_tablespaces(read_globals(context, login), files)
    choice = choose_databases(server_globals)
    report_closed(context, server_globals, choice)
    release = Release(str(server["text"]), int(server["number"]))
    scratch = Source(login, release, in_recovery=False)
    writer, catalog = write(context, scratch, sink, server_globals, choice)
    position = {
        "primary": "",
        "timeline": files.timeline,
        "lsn": None if files.end is None else str(files.end),
        "extracted_from": source.snapshot_id,
    }
    return DumpProof(files.member, release.text, writer.sections, catalog | position)


def _with_original_tablespaces(server_globals: ServerGlobals, files: Captured) -> ServerGlobals:
    """Replace the scratch server's tablespace locations with the locations on the captured member."""
    tablespaces = tuple(
        {**row, "location": original_location(str(row["location"]), files.tablespaces)}
        for row in server_globals.tablespaces
    )
    return replace(server_globals, tablespaces=tablespaces)
