"""The scratch server of ``hasteward verify`` for PostgreSQL: reachable only through a socket, and without
background jobs.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from itertools import starmap
from typing import Any, Final

from hasteward import (
    OBJECT_FAILED,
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
)
from hasteward_sql.postgresql.collect.capacity import free_memory
from hasteward_sql.postgresql.collect.catalog import read_globals
from hasteward_sql.postgresql.collect.client import Login, environment, one_line, run_script
from hasteward_sql.postgresql.collect.server import Server, connect
from hasteward_sql.postgresql.dump import Source, choose_databases, write
from hasteward_sql.postgresql.dump.create import Creation
from hasteward_sql.postgresql.dump.stream import content_argv
from hasteward_sql.postgresql.facts.configuration import RECORDED, configuration_line, like_the_source
from hasteward_sql.postgresql.facts.errors import is_of_rows, what_to_provide
from hasteward_sql.postgresql.facts.inventory import Blocks, Columns, DumpInventory
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.without_rows import WithoutRows
from hasteward_sql.postgresql.restore import execute, prepare
from hasteward_sql.postgresql.restore.gates import source_major
from hasteward_sql.postgresql.restore.load import Loader
from hasteward_sql.postgresql.restore.survey import survey
from hasteward_sql.postgresql.restore.target import Destination, Item, Target, Texts

#: it connects to nothing, accepts no remote connection and runs no external program; no option changes these
ISOLATED: Final = {
    "listen_addresses": "",
    "unix_socket_permissions": "0700",
    "port": "5432",
    "archive_mode": "off",
    "max_wal_senders": "0",
    "max_logical_replication_workers": "0",
    "restart_after_crash": "off",
}
_USUAL: Final = {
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
#: Arguments: the folder, the superuser, the major version, the server's options, lines of postgresql.conf. A
#: line that starts with "?" is left out, and printed, if the server rejects it. The server runs without
#: network if we may create a network namespace; otherwise the script prints "open".
_START = r"""
d=$1 u=$2 m=$3 o=$4; shift 4
v=$(initdb --version) || exit 3
case $v in *") $m"[!0-9]* | *") $m") ;; *) echo "$v" >&2; exit 4 ;; esac
id -un >/dev/null 2>&1 || [ -n "${NSS_WRAPPER_PASSWD:-}" ] || { id -u; id -u postgres; exit 5; }
mkdir -m 700 "$d/run" "$d/spaces" &&
initdb -D "$d/data" -U "$u" -A trust -E UTF8 --locale=C --no-sync >"$d/log" 2>&1 ||
  { tail -n 3 "$d/log" >&2; exit 1; }
f=$d/data/postgresql.conf
for c do
  case $c in
    \?*) c=${c#?}; printf '%s\n' "$c" >"$d/one.conf"
      postgres -D "$d/data" -c config_file="$d/one.conf" -C port >/dev/null 2>&1 ||
        { printf 'without %s\n' "$c"; continue; } ;;
  esac
  printf '%s\n' "$c" >>"$f"
done
for n in "unshare --net" "unshare --map-current-user --net" ""; do $n true 2>/dev/null && break; done
$n pg_ctl -D "$d/data" -l "$d/log" -w -t 120 -o "-c unix_socket_directories=$d/run $o" start >/dev/null ||
  { grep -E 'FATAL|PANIC|invalid value|unrecognized|outside the valid' "$d/log" | tail -n 3 >&2; exit 1; }
head -n 1 "$d/data/postmaster.pid" >"$d/pid"
[ -n "$n" ] || echo open
"""
_NO_PROGRAMS, _OTHER_VERSION, _NO_USER = 3, 4, 5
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
    """Implements `hasteward.ScratchServer` and `hasteward.Rewording`. It is `like_source` if it has all the
    settings of the source on which a load depends; `rejected` names those that it has not accepted.
    """

    context: EngineContext
    cluster: ClusterRef
    manifest: Manifest
    server: Server
    as_superuser: bool
    like_source: bool = False
    rejected: str = ""
    blocks: Blocks = field(default_factory=dict)
    columns: Columns = field(default_factory=dict)
    _target: Target | None = None
    _entries: Mapping[str, Any] = field(default_factory=dict)

    def restore(self, source: RestoreSource) -> RestoreOutcome:
        """Restore every database, including ``postgres`` and ``template1``."""
        login, release = self.server.login, self.server.release
        destination = Destination(
            self.cluster,
            login,
            release,
            self.server.client,
            ("",),
            _TEXTS,
            lambda _context: None,
            disposable=True,
        )
        names = tuple(self.manifest.catalog["databases"])
        # the replaced databases are empty, and to drop one takes a checkpoint
        options = RestoreOptions(databases=names, keep_old=True, as_superuser=self.as_superuser)
        self._target = prepare(
            self.context,
            destination,
            survey(self.context, login, loading=True),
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
            if self.like_source and is_of_rows(error.message):
                raise Unproven(f"it does not load: {error.message}", code="verify.unloadable") from error
            raise

    def _is_fault_of_backup(self, error: RunFailed) -> bool:
        """Whether a server like the source could not create the object either.

        A hint names what the scratch server lacks. Other settings can make rows collide, but cannot make a
        definition invalid.
        """
        if error.hint:
            return False
        return self.like_source or _INVALID_DEFINITION in error.message

    def dump(self, sink: DumpSink) -> DumpProof:
        """Dump everything that was restored, with the selection of the backup."""
        found = read_globals(self.context, self.server.login)
        source = Source(self.server.login, self.server.release, in_recovery=False)
        stored = self.manifest.catalog["databases"]
        emptied = {
            name: WithoutRows(tuple(one["emptied"])) for name, one in stored.items() if "emptied" in one
        }
        choice = replace(choose_databases(found).only(list(stored)), excluded=(), without_rows=emptied)
        choice = replace(choice, unlogged_rows=not _is_of_standby(self.manifest))
        writer, catalog = write(self.context, source, sink, found, choice)
        self._entries = catalog["databases"]
        return DumpProof("", self.server.release.text, writer.sections, catalog)

    def inventory(self) -> DumpInventory:
        """Reads dumps of the cluster and of the scratch server."""
        incomplete = [
            name for name, entry in self.manifest.catalog["databases"].items() if "incomplete" in entry
        ]
        return DumpInventory(_superuser(self.manifest), self.blocks, self.columns, incomplete)

    def reworded(self, stored: Inventory, restored: Inventory) -> set[str]:
        """The restored definitions that are what the server makes of the stored ones.

        The server keeps no text, and may word a definition differently once it has read it. So the stored
        definitions are run once more, in an empty database, and that one's dump is the measure.
        """
        assert isinstance(stored, DumpInventory)  # noqa: S101  they are our own; for the type checker
        assert isinstance(restored, DumpInventory)  # noqa: S101  as above
        assert self._target is not None  # noqa: S101  it is asked after the restore
        was, now, loader = stored.things(), restored.things(), Loader(self.context, self._target)
        same: set[str] = set()
        if self.rejected:
            _check_written_alike(was, now, self.rejected)
        for item in self._target.items:
            if self._created_alike(item.name):
                same |= stored.properties[item.name] | restored.properties[item.name]
            defined = stored.definitions[item.name]
            names = defined.names | restored.definitions[item.name].names
            if doubtful := [name for name in names if was.get(name) != now.get(name)]:
                # the name that it had during the load is free again
                loader.database(replace(item, name=item.new_name, live=None)).define(bytes(defined.script))
                meant = self._dumped(item).things()
                same.update(name for name in doubtful if meant.get(name) == now.get(name))
        return same

    def _created_alike(self, name: str) -> bool:
        """By the manifests: in older backups, some version of pg_dump has worded how it is created."""
        was, now = (
            sorted(Creation(name, entries[name], self.server.release.major).sql().splitlines())
            for entries in (self.manifest.catalog["databases"], self._entries)
        )
        return was == now

    def _dumped(self, item: Item) -> DumpInventory:
        """The database with the definitions of `item`, under the name of `item`."""
        login, found = self.server.login, self.inventory()
        found.begin("database", item.name)
        pg_dump = content_argv(item.new_name, item.entry["encoding"])
        argv = [*environment(self.context, login=login), *pg_dump, *login.options]
        what = f"the dump of the definitions of {item.name}"
        download(self.context, login.place, argv, found.write, what=what, algorithm=login.algorithm)
        return found


def _check_written_alike(
    stored: Mapping[str, DumpObject], restored: Mapping[str, DumpObject], rejected: str
) -> None:
    """Without a setting of the source, the same rows may be written differently: that is no verdict."""
    for name, was in stored.items():
        now = restored.get(name, was)
        if was.rows and was.rows == now.rows and was.digest != now.digest:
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
    """Start an empty server that is set up like the source. Raises DependencyError if the programs are
    missing or have another version, and RunFailed if the server does not start.
    """
    place, folder = quarters.place, quarters.folder
    major = source_major(manifest)
    isolated = " ".join(f"-c {name}={value}" for name, value in ISOLATED.items())
    lines = _configuration(context, manifest, options, place)
    argv = ["env", "LC_ALL=C", "sh", "-c", _START, "sh", folder, _superuser(manifest), str(major), isolated]
    answer = capture(context, place, [*argv, *lines])
    said = _started(answer, major)
    in_pod = isinstance(place, PodRef)
    if "open" in said and not in_pod:
        text = "the scratch server has network access, so code in the dump could connect to other machines"
        context.reporter.emit(Warned("scratch.open", text))
    rejected = ", ".join(line.removeprefix("without ") for line in said if line.startswith("without "))
    if rejected:
        text = f"the scratch server does not accept these settings of the source: {rejected}"
        context.reporter.emit(Warned("scratch.setting", text))
    login = Login(place, _superuser(manifest), host=f"{folder}/run", algorithm=answer.algorithm)
    server = connect(context, login)
    _make_tablespaces(context, server, manifest, folder)
    # an isolated pod may run code of the dump as superuser; on this machine, --as-superuser must allow it
    needed = in_pod and any(entry["superuser"] for entry in manifest.catalog["databases"].values())
    changed = {name.lower() for name, _ in options.settings} & {name.lower() for name in RECORDED}
    like_source = "configuration" in manifest.catalog and not rejected and not changed
    as_superuser = options.as_superuser or needed
    return PostgresScratch(context, cluster, manifest, server, as_superuser, like_source, rejected)


def _configuration(
    context: EngineContext, manifest: Manifest, options: DrillOptions, place: Place
) -> list[str]:
    """The lines for `_START`: ours, the source's, the user's. A later one overrides an earlier one."""
    given = {name.lower(): value for name, value in options.settings}
    if fixed := sorted(given.keys() & {*ISOLATED, "unix_socket_directories"}):
        raise InvalidInput(
            f"{', '.join(fixed)} cannot be set: the scratch server must stay isolated", code="setting.invalid"
        )
    databases: Mapping[str, Any] = manifest.catalog["databases"]
    extensions = {str(row["name"]) for entry in databases.values() for row in entry["extensions"]}
    recorded = manifest.catalog.get("configuration")
    free = free_memory(context, place, str(place)) if "maintenance_work_mem" in str(recorded) else None
    source = like_the_source(recorded, extensions, free.value if isinstance(free, Known) else None)
    # extensions such as pg_cron get no workers of their own; this also turns off parallel index builds
    preloads = "shared_preload_libraries" in {*source, *given}
    usual = _USUAL | ({"max_worker_processes": "0"} if preloads else {})
    return [
        *starmap(configuration_line, usual.items()),
        *(f"?{configuration_line(*one)}" for one in source.items() if one[0].lower() not in given),
        *starmap(configuration_line, given.items()),
    ]


def _started(answer: Captured, major: int) -> list[str]:
    """The lines that `_START` has printed. Raises if the server does not run."""
    lines, said = answer.stdout.decode("utf-8", "replace").splitlines(), one_line(answer.stderr)
    if answer.exit_status in {_NO_PROGRAMS, _OTHER_VERSION}:
        raise DependencyError(
            f"the scratch server needs the programs of PostgreSQL {major}: {said}",
            hint=f"--programs /usr/lib/postgresql/{major}/bin   # or --scratch-image IMAGE for a pod",
            code="scratch.programs",
        )
    if answer.exit_status == _NO_USER:
        raise RunFailed(
            f"the scratch server would run as user {lines[0]}, which has no name there; PostgreSQL needs one",
            hint=f"--scratch-user {lines[1] if lines[1:] else 'UID'}   # the user of the server in the image",
            code="scratch.start",
        )
    if answer.exit_status != 0:
        hint = what_to_provide(said, _TEXTS.setting)
        raise RunFailed(f"the scratch server did not start: {said}", hint=hint, code="scratch.start")
    return lines


def _is_of_standby(manifest: Manifest) -> bool:
    """Older backups of a cluster do not say so, but only those of a standby have sections of sequences."""
    return bool(manifest.catalog.get("standby")) or any(one.kind == "sequences" for one in manifest.sections)


def _superuser(manifest: Manifest) -> str:
    return str(manifest.catalog.get("superuser") or "postgres")


def _make_tablespaces(context: EngineContext, server: Server, manifest: Manifest, folder: str) -> None:
    names = [str(row["name"]) for row in manifest.catalog.get("tablespaces", [])]
    if not names:
        return
    spaces = {f"{folder}/spaces/{number}": name for number, name in enumerate(names)}
    capture(context, server.login.place, ["mkdir", "-m", "700", *spaces])
    script = "".join(
        f"CREATE TABLESPACE {identifier(name)} LOCATION {literal(where)};\n" for where, name in spaces.items()
    )
    run_script(context, server.login, script, what="creating tablespaces")


POSTGRESQL: Final = ServerKind(
    title=lambda manifest: f"PostgreSQL {manifest.server_version.split(' ')[0]}",
    databases="databases",
    # Debian installs them here, outside of PATH
    programs=lambda manifest: f"/usr/lib/postgresql/{source_major(manifest)}/bin",
    start=start,
    port=5432,
    takes_settings=True,
    empty_size=128 * 1024**2,
)
