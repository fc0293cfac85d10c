"""Rebuilds the indexes of files that have moved to a host whose C library or ICU sorts text differently.

Such indexes miss rows without any error. A dump does not use them, so it is right as it is.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from hasteward import EngineContext, PhaseStarted, Refused, RunFailed
from hasteward_sql.postgresql.collect.client import query, run_script
from hasteward_sql.postgresql.collect.server import Server

#: SQL for the version of one collation of the C library and of ICU. All of a provider change together.
COLLATIONS = """(SELECT coalesce(json_object_agg(collprovider, pg_collation_actual_version(oid)), '{}') FROM
 (SELECT DISTINCT ON (collprovider) oid, collprovider FROM pg_collation
  WHERE collversion IS NOT NULL AND collprovider IN ('c', 'i') ORDER BY collprovider, oid) samples)"""
_PROVIDERS = {"c": "the C library", "i": "ICU"}
#: Since this version a database records the version of its own collation.
_DATABASE_VERSIONS_FROM = 15
_CHANGED_DATABASES = """SELECT to_json(array(SELECT DISTINCT datlocprovider FROM pg_database
 WHERE datcollversion <> pg_database_collation_actual_version(oid)))"""
DATABASES = "SELECT to_json(array(SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2))"
#: An expression or a predicate may compare text too. The catalogs sort by bytes.
_REBUILD = """
SELECT format('REINDEX INDEX %s', indexrelid::regclass) FROM pg_index JOIN pg_class c ON c.oid = indexrelid
 WHERE relkind = 'i' AND relpersistence <> 't' AND indisvalid AND indexrelid >= 16384
 AND (indexprs IS NOT NULL OR indpred IS NOT NULL OR EXISTS (SELECT FROM pg_collation
  WHERE oid = ANY (indcollation) AND collname NOT IN ('C', 'POSIX'))) \\gexec
SELECT format('ALTER COLLATION %s REFRESH VERSION', oid::regcollation) FROM pg_collation
 WHERE CASE WHEN oid IN (SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass)
  THEN collversion <> pg_collation_actual_version(oid) END \\gexec
"""
_REFRESH_DATABASE = """
SELECT format('ALTER DATABASE %I REFRESH COLLATION VERSION', datname) FROM pg_database
 WHERE datname = current_database() AND datcollversion <> pg_database_collation_actual_version(oid) \\gexec
"""


def changed_providers(
    context: EngineContext, server: Server, sources: Iterable[Mapping[str, str]]
) -> list[str]:
    """Return the names of the providers whose version here is not the one that each of the `sources` has."""
    here = query(context, server.login, f"SELECT {COLLATIONS}")
    changed = {
        provider
        for source in sources
        for provider, version in source.items()
        if (here.get(provider) or "") != (version or "")
    }
    if server.release.major >= _DATABASE_VERSIONS_FROM:
        changed.update(query(context, server.login, _CHANGED_DATABASES))
    return [name for provider, name in _PROVIDERS.items() if provider in changed]


def rebuild_indexes(context: EngineContext, server: Server, providers: list[str]) -> list[str]:
    """Rebuild the indexes on text if any `providers` have changed, and return what to say of that.

    Raises Refused if that fails, as for rows that are no longer unique.
    """
    if not providers:
        return []
    cause = f"the collations of {' and '.join(providers)} have another version here"
    context.reporter.emit(PhaseStarted("recover", f"rebuilding the indexes on text: {cause}"))
    script = _REBUILD + (_REFRESH_DATABASE if server.release.major >= _DATABASE_VERSIONS_FROM else "")
    for database in query(context, server.login, DATABASES):
        try:
            run_script(context, server.login, script, what="rebuilding indexes", database=database)
        except RunFailed as error:
            raise Refused(
                f"{cause}, and the indexes of {database} cannot be rebuilt: {error.message}",
                hint="use a host with the source's operating system; or omit --into and --keep-server, to"
                " restore that moment through a dump",
                code="recovery.collation",
            ) from error
    return [f"the indexes on text are rebuilt, because {cause}"]
