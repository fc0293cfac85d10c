"""Finds the dumps that the logs of a server continue."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta

from hasteward import Manifest, RecoveryOptions, RecoveryTarget, Refused, RestoreSource, some_of
from hasteward_sql.mysql.identity import ARIA, read_identifiers
from hasteward_sql.mysql.manifest import catalog_of
from hasteward_sql.mysql.quoting import text_literal
from hasteward_sql.mysql.recovery.log_events import by_domain
from hasteward_sql.mysql.recovery.logs import BinaryLogs
from hasteward_sql.mysql.recovery.route import utc


def earliest(manifest: Manifest) -> datetime:
    """The first whole second that is certainly after the dump's moment."""
    return datetime.fromisoformat(manifest.finished) + timedelta(seconds=1)


def usable_dumps(logs: BinaryLogs, options: RecoveryOptions) -> Iterator[RestoreSource]:
    """Newest first. Raises Refused, with the reasons, if there is none."""
    reasons, found, begun = [], False, logs.begun(next(file for file, size in logs.sizes.items() if size))
    identifier = read_identifiers(logs.context, logs.server).get(ARIA)
    for source in options.backups():
        manifest = source.manifest
        if not (reason := _unfit(manifest, options.target)):
            options.flag_earlier(source.snapshot_id)
            reason = _foreign(logs, manifest, identifier)
        if reason:
            reasons.append(f"{source.snapshot_id[:8]} {reason}")
        else:
            found = True
            yield source
        if earliest(manifest).timestamp() <= begun:
            break
    if not found:
        why = "; ".join(reasons[:1] + reasons[1:][-2:]) or "there is none from before that moment"
        hint = "back up the whole server, with all tables in InnoDB; recovery is possible from then on"
        if options.target.time or options.target.before:
            hint = f"choose a moment in the window that `doctor` shows\nif it shows none, {hint}"
        raise Refused(f"the binary logs continue no backup: {why}", hint=hint, code="recovery.no_base")


def _unfit(manifest: Manifest, target: RecoveryTarget) -> str:
    catalog = catalog_of(manifest)
    schemas = catalog.get("schemas", {})
    if manifest.selected or any(entry.get("without_rows") for entry in schemas.values()):
        return "leaves out schemas or rows"
    if "binlog" not in catalog:
        tables = [
            f"{name}.{table}"
            for name, entry in schemas.items()
            for table, engine in entry["tables"].items()
            if engine != "InnoDB"
        ]
        return "has no position in the log" + (f" (not in InnoDB: {some_of(tables)})" if tables else "")
    if target.time and target.time < earliest(manifest):
        return f"serves only from {utc(int(earliest(manifest).timestamp()))}"
    held = by_domain(catalog["binlog"]["gtid"]).get(target.before.partition("-")[0])
    if held and int(held.rpartition("-")[2]) >= int(target.before.rpartition("-")[2]):
        return f"holds {target.before} already"
    return ""


def _foreign(logs: BinaryLogs, manifest: Manifest, identifier: str | None) -> str:
    """File names and GTIDs repeat after RESET MASTER and on other servers. Containers change host names."""
    position = catalog_of(manifest)["binlog"]
    file, offset = position["file"], int(position["offset"])
    asked = f"SELECT @@server_id, @@hostname, BINLOG_GTID_POS({text_literal(file)}, {offset})"
    ((server_id, hostname, gtids),) = logs.server.table(logs.context, asked)
    same = bool(position["gtid"]) or hostname == position["hostname"]
    if identifier and ARIA in manifest.identity:
        same = identifier == manifest.identity[ARIA]
    if not same or int(server_id) != position["server_id"]:
        return f"is of another server ({position['hostname']}, server_id {position['server_id']})"
    if not logs.sizes.get(file):
        return f"needs {file}, which was purged or removed"
    if by_domain(gtids) != by_domain(position["gtid"]) or logs.begun(file) >= earliest(manifest).timestamp():
        return f"does not fit {file}, which was cut or begun anew (RESET MASTER)"
    return ""
