"""Backs up MongoDB with `mongodump --archive`. Experimental: never tested against a real server."""

from __future__ import annotations

import re

from hasteward import (
    ClusterRef,
    DependencyError,
    DumpProof,
    DumpSink,
    EngineContext,
    Place,
    Plan,
    RunFailed,
    SectionWriter,
    Step,
    Warned,
    capture,
    end_orphans,
)
from hasteward_sql.login import login_hint
from hasteward_standalone.resources import EXPERIMENTAL

#: ends every part of an archive, including the last
END_MARKER = b"\xff\xff\xff\xff"
#: With --quiet, mongodump does not say why it fails. Without, its progress bar would hide a stall.
_QUIETLY = """{ said=$("$@" 2>&1 >&3); } 3>&1 && exit
status=$?
printf '%s\\n' "$said" | tail -n 1 >&2
exit "$status"
"""
_NO_LOGIN = re.compile(r"AuthenticationFailed|Authentication failed|Unauthorized")


def dump(
    context: EngineContext, cluster: ClusterRef, where: Place, sink: DumpSink, *, user: str, password: str
) -> DumpProof:
    """Save the whole server as one archive. The password is passed as configuration on standard input."""
    context.reporter.emit(Warned("mongo.experimental", EXPERIMENTAL))
    version = capture(context, where, ["mongodump", "--version"])
    if version.exit_status != 0:
        raise DependencyError(f"there is no mongodump in {where}", code="mongo.no_client")
    plan = Plan(
        f"dump {cluster} with mongodump in {where}",
        (Step("write every database into one archive"),),
        notes=(EXPERIMENTAL,),
    )
    found = version.stdout.decode("utf-8", "replace").split("\n")[0]
    if not context.approve(plan):
        return DumpProof(str(where), found, (), planned_only=True)
    end_orphans(context, where)
    argv = ["sh", "-c", _QUIETLY, "sh", "mongodump", "--archive"]
    if user:
        argv += [f"--username={user}", "--authenticationDatabase=admin"]
    if password:
        argv.append("--config=/dev/stdin")
    quoted = password.replace("\\", "\\\\").replace('"', '\\"')
    feed = f'password: "{quoted}"' if password else ""
    writer = SectionWriter(context, sink, version.algorithm)
    try:
        writer.stream("archive", "", where, argv, end_marker=END_MARKER, feed=feed)
    except RunFailed as error:
        if _NO_LOGIN.search(error.message):
            hint = login_hint(where, given=bool(password))
            raise RunFailed(error.message, hint=hint, code=error.code) from error
        raise
    return DumpProof(str(where), found, writer.sections)
