"""SQL for the states of a PostgreSQL server, shared by our own look and the files that we write."""

from __future__ import annotations

from hasteward_sql.postgresql.names import LOAD_ROLE_PREFIX

#: written by initdb; physical copies share it, pg_upgrade creates a new one
SYSTEM = "system-identifier"
SYSTEM_ID = "(SELECT system_identifier::text FROM pg_control_system())"
#: The control file lags behind a promotion, so a primary's timeline is taken from the name of its WAL file.
PRIMARY_TIMELINE = "('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int"
#: whether a restore has not finished loading the database `d`; the SQL form of `marks.loading_mark`
IS_HALF_LOADED = f"""(starts_with(pg_get_userbyid(d.datdba), '{LOAD_ROLE_PREFIX}')
    OR shobj_description(d.oid, 'pg_database') LIKE ALL (ARRAY['{{%"run": "%', '{{%"role": "new"%']))"""
