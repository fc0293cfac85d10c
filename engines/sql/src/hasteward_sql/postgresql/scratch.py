"""The scratch server of ``hasteward verify`` for PostgreSQL.

It is reachable only through a Unix socket, and runs no background jobs.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final, cast

from hasteward import (
    OBJECT_FAILED,
    SERVER_FUNCTIONS,
    Captured,
    ClusterRef,
    DependencyError,
    DrillOptions,
    DumpObject,
    DumpProof,
    DumpSink,
    EngineContext,
    InvalidInput,
    Inventory,
    Known,
    Manifest,
    Place,
    PodRef,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
    RunFailed,
    ScratchLocation,
    ServerKind,
    Unproven,
    Warned,
    capture,
    download,
    is_foreign,
)
from hasteward_sql.postgresql.collect.capacity import free_memory
from hasteward_sql.postgresql.collect.catalog import read_globals
from hasteward_sql.postgresql.collect.client import Login, environment, one_line, run_script
from hasteward_sql.postgresql.collect.server import Server, connect
from hasteward_sql.postgresql.dump.catalog import is_from_standby
from hasteward_sql.postgresql.dump.create import DatabaseCreation
from hasteward_sql.postgresql.dump.databases import Source
from hasteward_sql.postgresql.dump.dump_program import content_argv
from hasteward_sql.postgresql.dump.run import write
from hasteward_sql.postgresql.dump.selection import choose_databases
from hasteward_sql.postgresql.facts.configuration import (
    RECORDED_SETTINGS,
    configuration_line,
    settings_like_source,
)
from hasteward_sql.postgresql.facts.errors import is_constraint_violation, what_to_provide
from hasteward_sql.postgresql.facts.excluded_rows import ExcludedRows, Name
from hasteward_sql.postgresql.facts.inventory import Blocks, Columns, DumpInventory
from hasteward_sql.postgresql.facts.manifest import DatabaseEntry, catalog_of
from hasteward_sql.postgresql.facts.outside import (
    NO_CONNECTIONS,
    NO_FOREIGN_TABLES,
    NO_SUBSCRIPTIONS,
    NO_WORKERS,
    is_wrapper,
)
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.restore.gates import source_major
from hasteward_sql.postgresql.restore.load.snapshot import SnapshotLoader
from hasteward_sql.postgresql.restore.model import DatabaseRestore, Destination, PreparedRestore, Texts
from hasteward_sql.postgresql.restore.preparation import prepare
from hasteward_sql.postgresql.restore.run import execute
from hasteward_sql.postgresql.restore.server.survey import survey_server

#: With these settings the server connects to nothing, accepts no remote connection and runs no external
#: program. No option can change them.
ISOLATED: Final = {
    "listen_addresses": "",
    "unix_socket_permissions": "0700",
    "port": "5432",
    "archive_mode": "off",
    "max_wal_senders": "0",
    **NO_SUBSCRIPTIONS,
    "restart_after_crash": "off",
}
_DEFAULT_SETTINGS: Final = {
    "wal_level": "minimal",
    # autovacuum never runs, but is on: if it were off, the restore would analyze every table
    "autovacuum_naptime": "2147483",
    "shared_buffers": "128MB",
    "huge_pages": "off",
    "dynamic_shared_memory_type": "mmap",
    # nothing has to survive a crash
    "fsync": "off",
    "full_page_writes": "off",
}
#: Arguments: the folder, the superuser, the major version ("" for any), the server's options, lines of
#: postgresql.conf. A line that starts with "?" is left out, and printed, if the server rejects it. So is a
#: line with "~", but silently. Such lines are tried together first. The server runs without network if we may
#: create a network namespace.
_START_SCRIPT = (
    SERVER_FUNCTIONS
    + r"""
d=$1 u=$2 m=$3 o=$4; shift 4
v=$(initdb --version) || exit 3
case $m:$v in :* | *") $m"[!0-9]* | *") $m") ;; *) echo "$v" >&2; exit 4 ;; esac
id -un >/dev/null 2>&1 || [ -n "${NSS_WRAPPER_PASSWD:-}" ] || { id -u; id -u postgres; exit 5; }
mkdir -m 700 "$d/run" "$d/spaces" &&
initdb -D "$d/data" -U "$u" -A trust -E UTF8 --locale=C --no-sync >"$d/log" 2>&1 ||
  { tail -n 3 "$d/log" >&2; exit 1; }
f=$d/data/postgresql.conf
accepts() {
  for l do case $l in [?~]*) printf '%s\n' "${l#?}" ;; esac; done >"$d/try.conf"
  postgres -D "$d/data" -c config_file="$d/try.conf" -C port >/dev/null 2>&1
}
all=true; accepts "$@" || all=false
for c do
  case $c in
    [?~]*) k=$c c=${c#?}
      $all || accepts "$k" || { [ "$k" = "~$c" ] || printf 'without %s\n' "$c"; continue; } ;;
  esac
  printf '%s\n' "$c" >>"$f"
done
n=$(without_network)
$n pg_ctl -D "$d/data" -l "$d/log" -w -t 120 -o "-c unix_socket_directories=$d/run $o" start >/dev/null ||
  { grep -E 'FATAL|PANIC|invalid value|unrecognized|outside the valid' "$d/log" | tail -n 3 | grep . >&2 ||
    tail -n 3 "$d/log" >&2; exit 1; }
head -n 1 "$d/data/postmaster.pid" >"$d/pid"
"""
)
#: exit statuses of `_START_SCRIPT`
_NO_PROGRAMS = 3
_OTHER_VERSION = 4
_NO_USER = 5
_DEBIAN = Path("/usr/lib/postgresql")
_INVALID_DEFINITION = "SQLSTATE 42P17"
_TEXTS: Final = Texts(
    place="the scratch server",
    where="the scratch server",
    whole="the scratch server",
    server="the scratch server",
    image="the scratch server",
    psql="psql",
    extension="install their packages where it runs; --programs and --scratch-image say where",
    tablespace="CREATE TABLESPACE",
    login="pg_hba.conf must let it in",
    update="update its programs to the newest minor version",
    setting="--scratch-setting",
)


@dataclass(slots=True)
class PostgresScratch:
    """A running scratch server. Implements `hasteward.ScratchServer` and `hasteward.Rewording`.

    `like_source` is true if the server has all of the source's settings that affect a load. `rejected` lists
    the source's settings that the server did not accept.
    """

    context: EngineContext
    cluster: ClusterRef
    manifest: Manifest
    server: Server
    folder: str
    as_superuser: bool
    like_source: bool = False
    rejected: str = ""
    blocks: Blocks = field(default_factory=dict)
    columns: Columns = field(default_factory=dict)
    _target: PreparedRestore | None = None
    _restored_entries: Mapping[str, DatabaseEntry] = field(default_factory=dict)

    def restore(self, source: RestoreSource) -> RestoreOutcome:
        """Restore every database, including ``postgres`` and ``template1``.

        A failure is blamed on the backup (code `OBJECT_FAILED`, or Unproven) only if no difference between
        the scratch server and the source can explain it.
        """
        login = self.server.login
        destination = Destination(
            self.cluster,
            login,
            self.server.release,
            self.server.client,
            ("",),  # the loading role connects through the login's own host
            _TEXTS,
            lambda _context: None,
            disposable=True,
        )
        names = tuple(catalog_of(self.manifest)["databases"])
        # Keep the replaced databases: they are empty, and dropping a database forces a checkpoint.
        options = RestoreOptions(databases=names, keep_old=True, as_superuser=self.as_superuser)
        self._target = prepare(
            self.context,
            destination,
            survey_server(self.context, login, loading=True),
            source,
            options,
            notes_for=lambda _: [],
            check_capacity=lambda _, __: [],
        )
        try:
            return execute(self.context, self._target, source)
        except RunFailed as error:
            if error.code == OBJECT_FAILED and not self._is_fault_of_backup(error):
                raise RunFailed(error.message, hint=error.hint, code="load.failed") from error
            if self.like_source and is_constraint_violation(error.message):
                raise Unproven(
                    f"it does not load: {error.message}",
                    hint="fix the named object in the source, and back up again",
                    code="verify.unloadable",
                ) from error
            raise

    def _is_fault_of_backup(self, error: RunFailed) -> bool:
        """Return whether the object that failed to load would also fail on a server like the source.

        An error with a hint names something that the scratch server lacks. Different settings can make rows
        collide, but cannot make a definition invalid.
        """
        if error.hint:
            return False
        return self.like_source or _INVALID_DEFINITION in error.message

    def dump(self, sink: DumpSink) -> DumpProof:
        """Dump everything that was restored, leaving out the same rows as the backup did."""
        server_globals = read_globals(self.context, self.server.login)
        source = Source(self.server.login, self.server.release, in_recovery=False)
        stored = catalog_of(self.manifest)["databases"]
        emptied = {
            name: ExcludedRows(tuple(cast("list[Name]", entry["emptied"])))
            for name, entry in stored.items()
            if "emptied" in entry
        }
        choice = replace(
            choose_databases(server_globals).only(list(stored)),
            excluded=(),
            without_rows=emptied,
            unlogged_rows=not is_from_standby(self.manifest),
        )
        writer, catalog = write(self.context, source, sink, server_globals, choice)
        self._restored_entries = catalog["databases"]
        return DumpProof("", self.server.release.text, writer.sections, dict(catalog))

    def inventory(self) -> DumpInventory:
        """Return a new reader that lists the objects in the stored dump or in the scratch server's dump."""
        incomplete = [
            name for name, entry in catalog_of(self.manifest)["databases"].items() if "incomplete" in entry
        ]
        return DumpInventory(_superuser_name(self.manifest), self.blocks, self.columns, incomplete)

    def reworded(self, stored: Inventory, restored: Inventory) -> set[str]:
        """Return the names of the objects whose stored and restored definitions differ only in wording.

        PostgreSQL does not keep the text of a definition, and may print it differently after parsing it.
        So the stored definitions are run again in an empty database, and the restored definitions are
        compared with the dump of that database.
        """
        assert isinstance(stored, DumpInventory)  # noqa: S101  made by `inventory`; for the type checker
        assert isinstance(restored, DumpInventory)  # noqa: S101  as above
        assert self._target is not None  # noqa: S101  `restore` is called first
        stored_objects = stored.things()
        restored_objects = restored.things()
        loader = SnapshotLoader(self.context, self._target)
        equivalent: set[str] = set()
        if self.rejected:
            _check_rows_comparable(stored_objects, restored_objects, self.rejected)
        for item in self._target.items:
            if self._has_same_properties(item.name):
                equivalent |= stored.properties[item.name] | restored.properties[item.name]
            definitions = stored.definitions[item.name]
            names = definitions.names | restored.definitions[item.name].names
            differing = [name for name in names if stored_objects.get(name) != restored_objects.get(name)]
            if not differing:
                continue
            # The name that the database had during the load is free again.
            empty_database = replace(item, name=item.new_name, live=None)
            loader.database(empty_database).define(bytes(definitions.script))
            expected = self._dump_definitions(item).things()
            equivalent.update(name for name in differing if expected.get(name) == restored_objects.get(name))
        return equivalent

    def _has_same_properties(self, database: str) -> bool:
        """Return whether a restored database has the same properties as in the backup.

        The manifests are compared instead of the dumped SQL, because in older backups the wording of
        CREATE DATABASE depends on the version of pg_dump.
        """
        major = self.server.release.major
        stored = DatabaseCreation(database, catalog_of(self.manifest)["databases"][database], major).sql()
        restored = DatabaseCreation(database, self._restored_entries[database], major).sql()
        return sorted(stored.splitlines()) == sorted(restored.splitlines())

    def _dump_definitions(self, item: DatabaseRestore) -> DumpInventory:
        """Dump the database in which the stored definitions were run again, and list its objects.

        That database is named `item.new_name`. Its objects are listed under `item.name`, so that they can be
        compared with the restored objects.
        """
        login = self.server.login
        inventory = self.inventory()
        inventory.begin("database", item.name)
        pg_dump = content_argv(item.new_name, item.entry["encoding"])
        argv = [*environment(self.context, login=login), *pg_dump, *login.options]
        what = f"the dump of the definitions of {item.name}"
        download(self.context, login.place, argv, inventory.write, what=what, algorithm=login.algorithm)
        return inventory


def _check_rows_comparable(
    stored: Mapping[str, DumpObject], restored: Mapping[str, DumpObject], rejected: str
) -> None:
    """Raise RunFailed if a table has the same number of rows as in the backup, but different text.

    The scratch server lacks the `rejected` settings of the source, so it may print the same rows differently.
    The backup must not get a bad verdict for that.
    """
    for name, original in stored.items():
        copy = restored.get(name, original)
        if original.rows and original.rows == copy.rows and original.digest != copy.digest:
            raise RunFailed(
                f"{name}: their text differs, but the scratch server does not accept {rejected}",
                hint="install that locale or time zone where the scratch server runs",
                code="scratch.setting",
            )


def start(
    context: EngineContext,
    cluster: ClusterRef,
    manifest: Manifest,
    options: DrillOptions,
    quarters: ScratchLocation,
) -> PostgresScratch:
    """Start an empty server that is set up like the source of the backup.

    `quarters` names the machine or pod, and the folder for the server's files. Raises DependencyError if the
    programs are missing or have another version, and RunFailed if the server does not start.
    """
    place = quarters.place
    folder = quarters.socket_folder
    major = source_major(manifest)
    isolated = " ".join(f"-c {name}={value}" for name, value in ISOLATED.items())
    lines = _configuration_lines(context, manifest, options, place)
    argv = [
        "env",
        "LC_ALL=C",
        *NO_CONNECTIONS,
        "sh",
        "-c",
        _START_SCRIPT,
        "sh",
        folder,
        _superuser_name(manifest),
        "" if is_foreign(manifest) else str(major),
        isolated,
    ]
    answer = capture(context, place, [*argv, *lines])
    output = _check_started(answer, major)
    in_pod = isinstance(place, PodRef)
    rejected = ", ".join(line.removeprefix("without ") for line in output if line.startswith("without "))
    if rejected:
        text = f"the scratch server does not accept these settings of the source: {rejected}"
        context.reporter.emit(Warned("scratch.setting", text))

    login = Login(place, _superuser_name(manifest), host=f"{folder}/run", algorithm=answer.algorithm)
    server = connect(context, login)
    _make_tablespaces(context, server, manifest, folder)
    # An isolated pod may run the dump's code as superuser. On this machine, --as-superuser must allow it.
    superuser_in_pod = in_pod and any(
        entry["superuser"] for entry in catalog_of(manifest)["databases"].values()
    )
    overridden = {name.lower() for name, _ in options.settings} & {name.lower() for name in RECORDED_SETTINGS}
    return PostgresScratch(
        context,
        cluster,
        manifest,
        server,
        folder,
        as_superuser=options.as_superuser or superuser_in_pod,
        like_source="configuration" in catalog_of(manifest) and not rejected and not overridden,
        rejected=rejected,
    )


def _configuration_lines(
    context: EngineContext, manifest: Manifest, options: DrillOptions, place: Place
) -> list[str]:
    """Return the lines for postgresql.conf: our defaults, then the source's settings, then the user's.

    Later lines override earlier lines. The source's lines start with "?", which makes the start script skip
    them if the server rejects them.
    """
    user_settings = {name.lower(): value for name, value in options.settings}
    fixed = sorted(user_settings.keys() & {*ISOLATED, "unix_socket_directories"})
    if fixed:
        raise InvalidInput(
            f"{', '.join(fixed)} cannot be set: the scratch server must stay isolated", code="setting.invalid"
        )
    source_settings = _source_settings(context, manifest, place)
    defaults = dict(_DEFAULT_SETTINGS)
    if "shared_preload_libraries" in source_settings | user_settings:
        defaults |= NO_WORKERS
    lines = [configuration_line(name, value) for name, value in defaults.items()]
    if any(is_wrapper(name) for name in _extensions(manifest)):
        lines += [f"~{configuration_line(name, value)}" for name, value in NO_FOREIGN_TABLES.items()]
    for name, value in source_settings.items():
        if name.lower() not in user_settings:
            lines.append(f"?{configuration_line(name, value)}")
    lines += [configuration_line(name, value) for name, value in user_settings.items()]
    return lines


def _source_settings(context: EngineContext, manifest: Manifest, place: Place) -> dict[str, str]:
    """Return the source's settings that the scratch server should copy.

    maintenance_work_mem is limited by the free memory in `place`, where the scratch server runs.
    """
    recorded = catalog_of(manifest).get("configuration")
    free_bytes = None
    if "maintenance_work_mem" in str(recorded):
        reading = free_memory(context, place, str(place))
        if isinstance(reading, Known):
            free_bytes = reading.value
    return settings_like_source(recorded, _extensions(manifest), free_bytes)


def _extensions(manifest: Manifest) -> set[str]:
    """Return the extensions of all databases in the backup."""
    entries = catalog_of(manifest)["databases"].values()
    return {str(row["name"]) for entry in entries for row in entry["extensions"]}


def _check_started(answer: Captured, major: int) -> list[str]:
    """Return the lines that the start script printed, or raise if the server did not start."""
    lines = answer.stdout.decode("utf-8", "replace").splitlines()
    reason = one_line(answer.stderr)
    if answer.exit_status in {_NO_PROGRAMS, _OTHER_VERSION}:
        raise DependencyError(
            f"the scratch server needs the programs of PostgreSQL {major}: {reason}",
            hint=f"--programs /usr/lib/postgresql/{major}/bin   # or --scratch-image IMAGE for a pod",
            code="scratch.programs",
        )
    if answer.exit_status == _NO_USER:
        # The script printed its own UID, and then the UID of the user postgres if that user exists.
        raise RunFailed(
            f"the scratch server would run as user {lines[0]}, which has no name there; PostgreSQL needs one",
            hint=f"--scratch-user {lines[1] if lines[1:] else 'UID'}   # the user of the server in the image",
            code="scratch.start",
        )
    if answer.exit_status != 0:
        hint = what_to_provide(reason, _TEXTS.setting)
        raise RunFailed(f"the scratch server did not start: {reason}", hint=hint, code="scratch.start")
    return lines


def _superuser_name(manifest: Manifest) -> str:
    """Return the source's bootstrap superuser, whose name the scratch server's superuser gets too."""
    return str(catalog_of(manifest).get("superuser") or "postgres")


def _make_tablespaces(context: EngineContext, server: Server, manifest: Manifest, folder: str) -> None:
    """Create the source's tablespaces in the scratch folder: the dump uses them without creating them."""
    names = [str(row["name"]) for row in catalog_of(manifest).get("tablespaces", [])]
    if not names:
        return
    names_by_path = {f"{folder}/spaces/{number}": name for number, name in enumerate(names)}
    capture(context, server.login.place, ["mkdir", "-m", "700", *names_by_path])
    script = "".join(
        f"CREATE TABLESPACE {identifier(name)} LOCATION {literal(path)};\n"
        for path, name in names_by_path.items()
    )
    run_script(context, server.login, script, what="creating tablespaces")


def _programs_for(manifest: Manifest) -> str:
    """Return where Debian installs the server's programs, outside of PATH.

    A foreign dump gets the nearest version that is installed, and if possible no older one.
    """
    major = source_major(manifest)
    if is_foreign(manifest):
        installed = [int(initdb.parts[-3]) for initdb in _DEBIAN.glob("[1-9][0-9]/bin/initdb")]
        major = min(installed, key=lambda other: (other < major, abs(other - major)), default=major)
    return f"{_DEBIAN}/{major}/bin"


#: PostgreSQL as a scratch server, for a restore test or a recovery
POSTGRESQL: Final = ServerKind(
    title=lambda manifest: f"PostgreSQL {manifest.server_version.split(' ')[0]}",
    databases="databases",
    programs=_programs_for,
    start=start,
    port=5432,
    takes_settings=True,
    empty_size=128 * 1024**2,
)
