"""Asks a server for the cores and memory of its machine, where hasteward cannot run a program to see them."""

from __future__ import annotations

from hasteward import EngineContext, HastewardError
from hasteward_sql.parallel import Machine, machine_of
from hasteward_sql.postgresql.collect.client import Login, ask

#: Prints what the script of `machine_question` prints, for the server's own process and its cgroups. Files in
#: /proc have no size, so each read names a length.
_SQL = r"""
WITH RECURSIVE cgroups(mount, path) AS (
  SELECT '/sys/fs/cgroup' || coalesce('/' || controller, ''), line[2]
  FROM regexp_matches(pg_read_file('/proc/self/cgroup', 0, 65536), '^\d+:([^:]*):(.*)$', 'gn') line
    LEFT JOIN unnest('{cpu, memory}'::text[]) controller ON controller = ANY (string_to_array(line[1], ','))
  WHERE line[1] = '' OR controller IS NOT NULL
  UNION SELECT mount, regexp_replace(path, '/[^/]*$', '') FROM cgroups)
SELECT concat_ws(E'\n',
  concat_ws(' ', 'cores',
    (SELECT count(*) FROM regexp_matches(pg_read_file('/proc/stat', 0, 1048576), '^cpu\d', 'gn')),
    (SELECT sum(coalesce(span[2], span[1])::int - span[1]::int + 1)
      FROM substring(pg_read_file('/proc/self/status', 0, 65536), 'Cpus_allowed_list:\s*(\S+)') allowed,
        regexp_matches(allowed, '(\d+)(?:-(\d+))?', 'g') span)),
  substring(pg_read_file('/proc/meminfo', 0, 65536), 'MemAvailable: *\d+'),
  (SELECT string_agg(concat(E'\n',
    (SELECT string_agg(name || ' ' || pg_read_file(mount || path || '/' || name, 0, 100, true), '')
      FROM unnest('{cpu.max, cpu.cfs_quota_us, cpu.cfs_period_us, memory.max, memory.current,
        memory.limit_in_bytes, memory.usage_in_bytes}'::text[]) name),
    pg_read_file(mount || path || '/memory.stat', 0, 65536, true)), '') FROM cgroups))
"""


def ask_machine(context: EngineContext, login: Login, *, buffers: int) -> Machine:
    """Return the cores and free memory that the server sees. `buffers` is the size of its cache in bytes.

    They are unknown unless it runs on Linux, `login` is a superuser, and its cgroup shows whether memory is
    limited: more sessions could exceed a limit that cannot be seen.
    """
    if not login.superuser:
        return Machine()
    try:
        answer = ask(context, login, _SQL)
    except HastewardError:
        return Machine()
    machine = machine_of(answer, buffers=buffers, contained=True)
    return Machine() if machine.memory is None else machine
