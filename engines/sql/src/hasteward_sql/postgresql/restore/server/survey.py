"""Reads what a restore would replace, and what could prevent it."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Any

from hasteward import Captured, EngineContext, HastewardError, RunSubject
from hasteward_sql.parallel import (
    Machine,
    choose_session_count,
    machine_of,
    machine_question,
    read_machine,
    sort_memory,
)
from hasteward_sql.postgresql.collect.catalog import BYTES_OF_D, TRUSTED_V
from hasteward_sql.postgresql.collect.client import Login, Query, json_query, run_each
from hasteward_sql.postgresql.collect.lock import HOLDERS
from hasteward_sql.postgresql.collect.lock_diagnosis import STANDBYS, missing_standby
from hasteward_sql.postgresql.collect.machine import ask_machine
from hasteward_sql.postgresql.facts.address import ADDRESS, Address
from hasteward_sql.postgresql.facts.marks import (
    KEPT_OF_D,
    RECORDS,
    AddedTable,
    RestoreRecord,
    has_our_name,
    loading_mark,
    read_kept,
    read_mark,
)
from hasteward_sql.postgresql.facts.parameters import KnownParameters
from hasteward_sql.postgresql.names import LOAD_ROLE_PREFIX, NEW_PREFIX, OLD_PREFIX
from hasteward_sql.postgresql.restore.model import Leftovers, LiveDatabase, LoadSessions, ServerSurvey
from hasteward_sql.postgresql.restore.scripts.databases import ENDABLE, IS_REPLICA
from hasteward_sql.postgresql.restore.server.blockers import DATABASE_LOCKS, SESSION
from hasteward_sql.postgresql.restore.server.history import restores_of

_SQL = (
    """
WITH locks(database, holder) AS MATERIALIZED ($locks)
SELECT json_build_object(
 'databases', (SELECT json_agg(json_build_object('oid', d.oid::bigint, 'name', d.datname,
    'bytes', $bytes, 'comment', shobj_description(d.oid, 'pg_database'),
    'kept', $kept, 'owned', pg_has_role(datdba, 'USAGE'),
    'owner', pg_get_userbyid(datdba), 'owner_comment', shobj_description(datdba, 'pg_authid'),
    'strangers', (SELECT json_agg($session ORDER BY a.pid) FROM pg_stat_activity a WHERE a.datid = d.oid
       AND usename IS NOT NULL AND NOT $endable),
    'invalid', d.datconnlimit = -2, 'connection_limit', d.datconnlimit,
    'lock_holders', array(SELECT holder FROM locks WHERE database = d.oid),
    'load_roles', array(SELECT rolname FROM pg_roles r WHERE rolname ~ '^$load_role' AND (r.oid = datdba
       OR EXISTS (SELECT FROM pg_shdepend WHERE refclassid = 'pg_authid'::regclass AND refobjid = r.oid
         AND dbid = d.oid))),
    'template', d.datistemplate, 'connectable', d.datallowconn AND d.datconnlimit <> -2
       AND has_database_privilege(d.oid, 'CONNECT'),
    'sessions', (SELECT count(*) FROM pg_stat_activity a WHERE a.datid = d.oid
       AND a.backend_type = 'client backend' AND a.pid <> pg_backend_pid()
       AND a.application_name <> current_setting('application_name')),
    'applications', (SELECT coalesce(json_agg(DISTINCT a.application_name), '[]') FROM pg_stat_activity a
       WHERE a.datid = d.oid AND a.application_name <> '' AND a.backend_type = 'client backend'
       AND a.pid <> pg_backend_pid()),
    'seen', (SELECT max(a.state_change) FROM pg_stat_activity a WHERE a.datid = d.oid
       AND a.backend_type = 'client backend' AND a.pid <> pg_backend_pid()),
    'prepared', (SELECT coalesce(json_agg(p.gid), '[]') FROM pg_prepared_xacts p
       WHERE p.database = d.datname),
    'slots', (SELECT coalesce(json_agg(s.slot_name), '[]') FROM pg_replication_slots s
       WHERE s.database = d.datname),
    'disabled', array(SELECT subname FROM pg_subscription WHERE subdbid = d.oid AND NOT subenabled),
    'subscriptions', (SELECT coalesce(json_object_agg(subname, subenabled OR subslotname IS NOT NULL), '{}')
       FROM pg_subscription WHERE subdbid = d.oid))
    ORDER BY d.datname) FROM pg_database d),
 'roles', (SELECT json_object_agg(rolname, shobj_description(oid, 'pg_authid')) FROM pg_roles),
 'superuser', pg_get_userbyid(10),
 'createdb', (SELECT rolsuper OR rolcreatedb FROM pg_roles WHERE rolname = user),
 'extensions', (SELECT coalesce(json_object_agg(v.name, $trusted OR NOT v.superuser), '{}')
    FROM pg_available_extension_versions v JOIN pg_available_extensions e
    ON e.name = v.name AND e.default_version = v.version),
 'memberships', (SELECT coalesce(json_agg(json_build_array(g.rolname, u.rolname)), '[]')
    FROM pg_auth_members m JOIN pg_roles g ON g.oid = m.roleid JOIN pg_roles u ON u.oid = m.member),
 'tablespaces', (SELECT json_agg(spcname) FROM pg_tablespace),
 'wal_growth', (SELECT sum(pg_size_bytes(current_setting(name))) FROM pg_settings
    WHERE name IN ('max_wal_size', 'wal_keep_size')),
 'settings', (SELECT coalesce(json_object_agg(CASE setrole WHEN 10 THEN pg_get_userbyid(10) ELSE '' END,
    setconfig), '{}') FROM pg_db_role_setting WHERE setdatabase = 0 AND setrole IN (0, 10)),
 'standbys', $standbys, 'records', $records, 'holders', $holders,
 'has_replicas', EXISTS (SELECT FROM pg_stat_replication s WHERE $is_replica),
 'absent', array(SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'physical' AND NOT active),
 'decoding', array(SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'physical'
    AND catalog_xmin IS NOT NULL),
 'room', json_build_object('socket', inet_server_addr() IS NULL,
    'loopback', inet_server_addr() <<= ANY ('{127.0.0.0/8, ::1}'),
    'sort', pg_size_bytes(current_setting('maintenance_work_mem')),
    'buffers', pg_size_bytes(current_setting('shared_buffers')),
    'connections', least((SELECT sum(setting::int * CASE name WHEN 'max_connections' THEN 1 ELSE -1 END)
        FROM pg_settings WHERE name ~ '^(max|(superuser_)?reserved)_connections$')
      - (SELECT count(datid) - 1 FROM pg_stat_activity),
      (SELECT rolconnlimit - (SELECT count(*) - 1 FROM pg_stat_activity WHERE usename = user)
        FROM pg_roles WHERE rolname = user AND rolconnlimit >= 0 AND NOT rolsuper)),
    'busy', EXISTS (SELECT FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND datid IS NOT NULL
      AND usesysid IS NOT NULL AND coalesce(backend_type, 'client backend') = 'client backend'
      AND (datname <> 'postgres' OR usesysid <> 10)
      AND (state = 'idle' AND state_change < now() - interval '10 min') IS NOT TRUE)),
 'address', $address,
 'parameters', (SELECT json_agg(name) FROM pg_settings),
 'major', current_setting('server_version_num')::int / 10000,
 'autovacuum', current_setting('autovacuum') = 'on' AND current_setting('track_counts') = 'on',
 'committed', CASE WHEN current_setting('track_commit_timestamp') = 'on'
    THEN (SELECT timestamp FROM pg_last_committed_xact()) END)
""".replace("$kept", KEPT_OF_D)
    .replace("$address", ADDRESS)
    .replace("$trusted", TRUSTED_V)
    .replace("$standbys", STANDBYS)
    .replace("$is_replica", IS_REPLICA)
)
_SQL = _SQL.replace("$bytes", BYTES_OF_D).replace("$endable", ENDABLE).replace("$records", RECORDS)
_SQL = _SQL.replace("$session", SESSION).replace("$locks", DATABASE_LOCKS)
_SQL = _SQL.replace("$holders", HOLDERS).replace("$load_role", LOAD_ROLE_PREFIX)


#: The memory in which a small database sorts an index.
_SMALL_SORT_BYTES = 16 * 1024 * 1024
#: Parameters that every version has but pg_settings omits.
_UNLISTED = frozenset({"role", "session_authorization", "seed"})


def survey_server(context: EngineContext, login: Login, *, loading: bool = False) -> ServerSurvey:
    """Read the server's databases, roles and settings in one query.

    Before `loading` databases, the machine's cores and memory are read too, to choose the number of sessions.
    """
    state_query = json_query(context, login, _SQL, database=login.home, seconds=60)
    machine_query = Query(machine_question(login.place), machine_of) if loading else None
    run_each(context, state_query, machine_query)
    document = state_query.result()
    answer = state_query.answer
    assert isinstance(answer, Captured)  # noqa: S101  it has a result; for the type checker
    last_commit = document["committed"]
    live = (_live_database(row, last_commit) for row in document["databases"])
    return ServerSurvey(
        databases={database.name: database for database in live},
        roles=frozenset(document["roles"]),
        role_comments={str(name): comment for name, comment in document["roles"].items()},
        superuser=str(document["superuser"]),
        extensions=document["extensions"],
        memberships=frozenset((str(role), str(member)) for role, member in document["memberships"]),
        tablespaces=frozenset(document["tablespaces"]),
        wal_growth=int(document["wal_growth"]),
        autovacuum=bool(document["autovacuum"]),
        algorithm=answer.algorithm,
        settings=document["settings"],
        parameters=KnownParameters(frozenset(document["parameters"]) | _UNLISTED, document["major"]),
        waiting=missing_standby(document.get("standbys")),
        sessions=_choose_sessions(
            context, login, document["room"], machine_query.answer if machine_query else None
        ),
        connections=document["room"]["connections"],
        records=tuple(map(RestoreRecord.of, document["records"])),
        holders=document["holders"],
        replica_notes=_replica_notes(document),
        has_replicas=document["has_replicas"],
        createdb=document["createdb"],
        share=context.share,
        address=Address.of(document["address"]),
    )


def _replica_notes(document: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the plan's notes about replicas that are disconnected or have logical slots.

    The primary can recognise a standby's logical slots only by the catalog rows that it retains for them.
    """
    problems = {
        "absent": "is not connected, and keeps the old data until it is",
        "decoding": "has logical slots; subscribers of a replaced database there will not follow",
    }
    notes = []
    for key, problem in problems.items():
        notes += [f"the replica of slot {slot} {problem}" for slot in document[key]]
    return tuple(notes)


def _server_machine(
    context: EngineContext, login: Login, capacity: Mapping[str, Any], probe: Captured | HastewardError | None
) -> Machine:
    """Return the cores and memory of the server's machine; an empty `Machine` if they are unknown.

    `probe` has measured them where psql runs, so it counts only if the server runs there too. That is so if
    `capacity`, the server's answer, shows a Unix socket, or the loopback address within a container. Any
    other server is asked itself. Without a `probe`, nothing is going to be loaded.
    """
    if not probe:
        return Machine()
    if capacity["socket"] or capacity["loopback"]:
        measured = read_machine(context, login.place, probe, buffers=capacity["buffers"])
        if capacity["socket"] or measured.contained:
            return measured
    return ask_machine(context, login, buffers=capacity["buffers"])


def _choose_sessions(
    context: EngineContext, login: Login, capacity: Mapping[str, Any], probe: Captured | HastewardError | None
) -> LoadSessions:
    """Choose how many sessions load in parallel, and how much memory each may use to sort.

    `capacity` has the server's free connections and memory settings, and whether applications keep it busy.
    `probe` is the measurement of cores and memory. The server may have limits that we cannot see, so no
    session's memory is raised above shared_buffers.
    """
    machine = _server_machine(context, login, capacity, probe)
    requested = context.tuning.parallel
    busy = capacity["busy"]
    sort_bytes = capacity["sort"]
    connections = capacity["connections"]
    if context.via is not None:
        # Without a Lease, the server's lock takes a connection.
        connections -= 1
    count = choose_session_count(
        requested, machine, connections=connections, busy=busy, sort_bytes=sort_bytes
    )
    memory = min(sort_memory(machine, count), capacity["buffers"])
    settings = []
    if memory > sort_bytes:
        settings.append(f"maintenance_work_mem={memory // 1024}")
    if busy and count > 1:
        # Each session's parallel workers would take the cores that were left for the application.
        settings.append("max_parallel_maintenance_workers=0")

    # A second choice is made for a restore of many small databases.
    if machine.cores and not busy:
        # With small databases, one session is always waiting for its program to start.
        machine = replace(machine, cores=machine.cores + 1)
    small_sort = min(sort_bytes, _SMALL_SORT_BYTES)
    small_count = choose_session_count(
        requested, machine, connections=connections, busy=busy, sort_bytes=small_sort
    )
    small_settings = (f"maintenance_work_mem={small_sort // 1024}",)
    for_small = LoadSessions(small_count, small_settings, can_reconnect=2 * small_count < connections)
    return LoadSessions(count, tuple(settings), for_small, can_reconnect=2 * count < connections)


def _live_database(row: Mapping[str, Any], committed: str | None) -> LiveDatabase:
    """Convert a row of the survey's query. `committed` is the time of the server's last commit, if known."""
    return LiveDatabase(
        oid=int(row["oid"]),
        name=str(row["name"]),
        size=int(row["bytes"] or 0),
        comment=row["comment"],
        template=bool(row["template"]),
        connectable=bool(row["connectable"]),
        sessions=int(row["sessions"]),
        applications=tuple(row["applications"]),
        activity=describe_activity(row, committed),
        prepared=tuple(row["prepared"]),
        slots=tuple(row["slots"]),
        subscriptions=tuple(row["subscriptions"]),
        kept=row["kept"],
        disabled=tuple(row["disabled"]),
        switched_off=tuple(name for name, active in row["subscriptions"].items() if not active),
        owned=bool(row["owned"]),
        strangers=tuple(row["strangers"] or ()),
        invalid=bool(row["invalid"]),
        connection_limit=row["connection_limit"],
        lock_holders=tuple(row["lock_holders"]),
        load_roles=tuple(row["load_roles"]),
        mark=loading_mark(row["name"], row["comment"], row["owner"], row["owner_comment"]),
    )


def describe_activity(row: Mapping[str, Any], committed: str | None) -> str:
    """Say when a database was last used, and when the server last `committed`; "" if neither is known."""
    parts = [f"a session was last active at {row['seen']}"] if row["seen"] else []
    if committed:
        parts.append(f"the last commit in the server was at {committed}")
    return "; ".join(parts)


def find_leftovers(server: ServerSurvey) -> tuple[Leftovers, list[str]]:
    """Return what the cluster's unfinished runs have left behind, and the databases that only look like it.

    A lookalike has one of hasteward's temporary names but somebody else's comment, so it is no leftover.
    """
    subjects = restores_of(server).subjects
    loading: list[str] = []
    unwanted: list[str] = []
    lookalikes: list[str] = []
    for name, database in server.databases.items():
        if not database.owned:
            continue
        if name.startswith(OLD_PREFIX):
            if _should_have_been_dropped(server, database, subjects):
                unwanted.append(name)
        elif has_our_name(name, database.comment):
            mark = read_mark(database.comment)
            meant_for = str(mark.get("database", ""))
            # Another cluster's load is left alone, unless it has borrowed a name that any restore may need.
            if name.startswith(NEW_PREFIX) and not server.share.owns(
                meant_for, subjects.get(database.loaded_by)
            ):
                continue
            # There is no comment if the run died before it could write one.
            if database.comment is None or mark.get("role") == "new":
                loading.append(name)
            else:
                lookalikes.append(name)
    tables = _half_loaded_tables(server, subjects)
    roles = _unused_load_roles(server, subjects, dropped=loading + unwanted)
    return Leftovers(tuple(loading), tuple(unwanted), roles, tables), lookalikes


def _should_have_been_dropped(
    server: ServerSurvey, database: LiveDatabase, subjects: Mapping[str, RunSubject]
) -> bool:
    """Return whether a restore of this cluster with --no-keep-old has replaced `database` but not dropped it.

    The user gave it up in exchange for the restored database. So it stays if that is gone, or if it has
    sessions. `subjects` tells, by run, to which cluster of a shared server a restore belongs.
    """
    kept = read_kept(database.name, database.kept)
    if kept is None or not server.share.owns(kept.database, subjects.get(kept.swap.run)):
        return False
    if kept.swap.keep or database.sessions:
        return False
    return any(live.oid == kept.successor for live in server.databases.values())


def _half_loaded_tables(
    server: ServerSurvey, subjects: Mapping[str, RunSubject]
) -> tuple[tuple[str, AddedTable], ...]:
    """Return the tables whose load by this cluster's runs never finished, each with its database's name.

    `subjects` tells, by run, to which cluster of a shared server a restore belongs.
    """
    names = {database.oid: name for name, database in server.databases.items()}
    tables = []
    for table in server.record.tables:
        # The oid is recorded only when the table goes live.
        if not table.oid and table.database in names and server.share.concerns(subjects.get(table.run)):
            tables.append((names[table.database], table))
    return tuple(tables)


def _unused_load_roles(
    server: ServerSurvey, subjects: Mapping[str, RunSubject], *, dropped: Collection[str]
) -> tuple[str, ...]:
    """Return the temporary loading roles that can be dropped along with the `dropped` databases.

    They have nothing in any other database. `subjects` tells, by run, to which cluster of a shared server a
    restore belongs; the roles of other clusters are left out.
    """
    in_use: set[str] = set()
    for name, database in server.databases.items():
        if name not in dropped:
            in_use.update(database.load_roles)
    roles = []
    for role in sorted(load_roles(server) - in_use):
        run = str(read_mark(server.role_comments[role]).get("run"))
        if server.share.concerns(subjects.get(run)):
            roles.append(role)
    return tuple(roles)


def load_roles(server: ServerSurvey) -> set[str]:
    """Return the temporary roles that restores have created for loading, recognised by name and comment."""
    return {
        name
        for name, comment in server.role_comments.items()
        if name.startswith(LOAD_ROLE_PREFIX) and read_mark(comment).get("role") == "load"
    }
