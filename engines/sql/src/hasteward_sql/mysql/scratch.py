"""The scratch server of ``hasteward verify`` for MariaDB and MySQL.

It is reachable only through a socket, and runs no scheduled events.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from hasteward import (
    OBJECT_FAILED,
    SERVER_FUNCTIONS,
    ClusterRef,
    DrillOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    HostRef,
    Inventory,
    Manifest,
    Refused,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
    RunFailed,
    ScratchLocation,
    ServerKind,
    ShellCommand,
    SkippedObject,
    Unproven,
    Untried,
    Warned,
    capture,
    is_foreign,
    some_of,
)
from hasteward_sql.mysql.collect.accounts import drop_accounts_sql, split_account_name
from hasteward_sql.mysql.collect.catalog import PUBLIC, RECOVERING, account_name, read_account_names
from hasteward_sql.mysql.collect.client import Flavour, Server, as_hex, connect, one_line, release
from hasteward_sql.mysql.collect.server_setup import (
    DATADIR_VARIABLES,
    needs_time_zones,
    server_options,
    storage_engines,
)
from hasteward_sql.mysql.dump.definition_equivalence import DefinitionComparer
from hasteward_sql.mysql.dump.inventory import Definition, Digests, DumpInventory, by_text
from hasteward_sql.mysql.dump.run import dump
from hasteward_sql.mysql.facts.compatibility import without_default_role
from hasteward_sql.mysql.facts.manifest import catalog_of, has_exact_floats
from hasteward_sql.mysql.facts.quoting import account
from hasteward_sql.mysql.facts.reach import SCRATCH_OPTIONS
from hasteward_sql.mysql.facts.rejections import object_failed
from hasteward_sql.mysql.restore.run import restore
from hasteward_sql.mysql.scratch_programs import find_nearest_server, find_server, short_release

_USER: Final = "root"
#: the options of a server that opens no port, writes no binary log, and does nothing by itself
QUIET: Final = ("--skip-networking", "--skip-log-bin", "--loose-mysqlx=OFF", *SCRATCH_OPTIONS)
#: prepares the folder $d for a server, and for clients that have it as their HOME
PREPARE_FOLDER: Final = r"""
mkdir -m 700 "$d/tmp" || exit 1
printf '%s\n' '[client]' host=localhost protocol=socket "socket=$d/s" password= >"$d/.my.cnf"
"""
#: Starts the program $s on $d/data with the options "$@", and waits for it. The dots count as progress
#: during a long crash recovery.
RUN_SERVER: Final = (
    SERVER_FUNCTIONS
    + r"""
set -- --no-defaults "$@" --datadir="$d/data" --tmpdir="$d/tmp" --socket="$d/s" --pid-file="$d/pid"
run_apart "$s" "$@" >>"$d/log" 2>&1 </dev/null &
p=$!
until [ -S "$d/s" ] && [ -s "$d/pid" ]; do
  kill -0 "$p" 2>/dev/null || { wait "$p"; explain_exit $? "$d/log" '\[ERROR\]|OS errno'; }
  printf .; sleep 0.2
done
"""
)
# shellcheck disable=SC2086  # $o is a list of options
#: Arguments: the folder, the flavour, the server program, the options with which the data directory is
#: created as one word, the server's options. Clients find the socket through the option file in HOME, which
#: overrides those of the machine. MySQL does not start if
#: the folder that its package has for secure_file_priv is missing.
_START = (
    SERVER_FUNCTIONS
    + "d=$1 f=$2 s=$3 o=$4; shift 4; set -f"
    + PREPARE_FOLDER
    + r"""
if [ "$f" = MariaDB ]; then
  set -- --secure-file-priv="$d/tmp" "$@"
  b=${s%/*} b=${b%/*}
  PATH=${s%/*}:$b/bin:$b/scripts:$PATH
  i=mariadb-install-db; command -v "$i" >/dev/null || i=mysql_install_db
  "$i" --no-defaults --datadir="$d/data" --tmpdir="$d/tmp" --basedir="${b:-/}" --skip-test-db \
    --force --auth-root-authentication-method=normal $o >"$d/log" 2>&1
else
  set -- --secure-file-priv=NULL "$@"
  "$s" --no-defaults --datadir="$d/data" --tmpdir="$d/tmp" --skip-log-bin --innodb-flush-log-at-trx-commit=0 \
    --secure-file-priv=NULL $o --initialize-insecure >"$d/log" 2>&1
fi || explain_exit $? "$d/log" '\[ERROR\]|OS errno'
: >"$d/log"
"""
    + RUN_SERVER
)
#: AppArmor's profile for mysqld, as Ubuntu and Oracle ship it, lets the server write to these folders
_APPARMOR_ALLOWS: Final = ("/tmp/", "/var/tmp/")  # noqa: S108 - only compared
#: Fills the time zone tables. Arguments: the flavour, the client. A failure is ignored, because a load that
#: needs a zone reports it.
_TIME_ZONES = """
t=mysql_tzinfo_to_sql
if [ "$1" = MariaDB ] && command -v mariadb-tzinfo-to-sql >/dev/null; then t=mariadb-tzinfo-to-sql; fi
"$t" /usr/share/zoneinfo 2>/dev/null | "$2" --defaults-file="$HOME/.my.cnf" --user=root mysql
"""
_BUILT_IN_ENGINES: Final = frozenset({"innodb", "myisam", "memory", "csv", "mrg_myisam", "aria"})
_PLUGIN_HINT: Final = (
    "--scratch-setting plugin_load_add=LIBRARY   # with programs or an image that has the plugin"
)
_NO_SUCH_PLUGIN: Final = "ERROR 1524 "
#: errors that no setting causes in a server that is not older than the source: a syntax error, a duplicate
#: key, a row that does not fit its table
UNLOADABLE: Final = r"ERROR (1064|1062|1136) "
#: The hint for each pattern of a server's error.
_HINTS: Final = {
    UNLOADABLE: "verify it again; if this recurs with the source's own version, the backup does not load",
    r"ERROR 1298 ": "install tzdata and the server's program for time zones, or give --scratch-image IMAGE",
    r"ERROR (1128|1286|1524|4161) ": _PLUGIN_HINT,
    r"ERROR (1071|1118|1709) ": "--scratch-setting innodb_page_size=SIZE   # that of the source",
    r"ERROR 1584 ": "--scratch-setting init_file=FILE   # with CREATE FUNCTION ... SONAME in it",
    r"ERROR 3121 ": "--scratch-setting innodb_directories=DIR   # a DATA DIRECTORY that it may write to",
    r"errno: 140|ERROR 3185 ": (
        "--scratch-setting NAME=VALUE   # for encrypted or compressed tables: their plugin, and its keys"
    ),
}


def hint_for(message: str) -> str:
    """Return advice for an error message of the scratch server, or "" if the error is not a known one."""
    for pattern, hint in _HINTS.items():
        if re.search(pattern, message):
            return hint
    return ""


def _error_for_skipped(skipped: Sequence[SkippedObject]) -> RunFailed | Untried:
    """Return the error for objects that the scratch server has rejected.

    It is Untried if the setup of the scratch server may explain all of them. Otherwise the backup is at
    fault.
    """
    texts = [object_failed(bad.database, bad.kind, bad.name, bad.reason).message for bad in skipped]
    # An error with a hint is one that a setting can cause, except for `UNLOADABLE`. The patterns expect a
    # space after the error number.
    hints = [hint_for(bad.reason.replace(":", " ")) for bad in skipped]
    if all(hints) and _HINTS[UNLOADABLE] not in hints:
        return Untried(some_of(texts, "; "), hint=hints[0])
    return RunFailed(some_of(texts, "; "), code=OBJECT_FAILED)


def start_failure(stderr: str, folder: str) -> RunFailed:
    """Return the error for a server in `folder` that did not start, with the reason from its log."""
    reason = one_line(re.sub(r"(?m)^.*\[ERROR\] (?:\[MY-\d+\] )?", "", stderr))
    message = f"the scratch server did not start: {reason}"
    # The folder is the server's own, so only a security module can deny it.
    if "Permission denied" in stderr and not folder.startswith(_APPARMOR_ALLOWS):
        return RunFailed(
            message,
            hint="AppArmor may confine mysqld, as on Ubuntu: choose a TMPDIR below /tmp or /var/tmp, or add"
            f" `owner {folder.rpartition('/')[0]}/** rwk,` to /etc/apparmor.d/local/usr.sbin.mysqld"
            " and reload AppArmor",
            code="scratch.start",
        )
    return RunFailed(
        message,
        hint="--scratch-setting NAME=VALUE changes a setting of the server, and --programs DIR its programs",
        code="scratch.start",
    )


@dataclass(slots=True)
class MysqlScratch:
    """A running `hasteward.ScratchServer`.

    `zone_known` says whether the manifest has the source's time zone, and `exact_floats` whether the backup
    has all digits of its FLOAT values.
    """

    context: EngineContext
    cluster: ClusterRef
    server: Server
    zone_known: bool
    exact_floats: bool
    _digests: Digests = by_text
    _without_plugin: Sequence[str] = ()

    def restore(self, source: RestoreSource, *, may_skip: bool = False) -> RestoreOutcome:
        """Restore every schema and account into the scratch server.

        Raise Untried if the scratch server may be the cause of a failure, and another error if the backup is
        at fault. With `may_skip`, the backup's broken objects are only listed in the outcome, and an account
        that the server refuses is only warned of.
        """
        context, server = self.context, self.server
        manifest = source.manifest
        # Always skip: a load that finishes compares its digests, which proves that a fault is in the backup.
        options = RestoreOptions(keep_old=False, skip_broken=True)
        try:
            outcome = restore(context, self.cluster, server, source, options)
        except RunFailed as error:
            # A failed load has no digest to compare, and on the way to a pod a byte may have changed.
            is_local = isinstance(server.place, HostRef)
            is_conclusive = is_local and server.release >= release(manifest.server_version)
            if is_conclusive and re.search(UNLOADABLE, error.message):
                raise Unproven(error.message, code="verify.unloadable") from error
            raise Untried(error.message, hint=hint_for(error.message)) from error
        if outcome.skipped:
            rejection = _error_for_skipped(outcome.skipped)
            if isinstance(rejection, Untried) or not may_skip:
                raise rejection
        # A restore only warns of an account that the server refuses, so the accounts are checked here.
        existing = {account_name(user, host) for user, host in read_account_names(context, server)} | {PUBLIC}
        wanted = [
            name for name in manifest.catalog.get("accounts", ()) if split_account_name(name)[0] != _USER
        ]
        refused = [name for name in wanted if name not in existing]
        if refused and not may_skip:
            self._without_plugin = self._lacking_their_plugin(source, refused)
            if others := [name for name in refused if name not in self._without_plugin]:
                raise Untried(
                    f"the scratch server did not accept the accounts {', '.join(others)}", hint=_PLUGIN_HINT
                )
            text = f"not tested, because the scratch server lacks their plugin: {some_of(refused)}"
            context.reporter.emit(Warned("verify.accounts", text))
        return outcome

    def _lacking_their_plugin(self, source: RestoreSource, refused: Sequence[str]) -> list[str]:
        """Return the `refused` accounts for which the server says that it lacks their way to log in.

        Nobody can install a provider's own plugin, and no data depends on it.
        """
        names = []
        for section, chunks in source.read([f"account:{name}" for name in refused]):
            create, _ = without_default_role(b"".join(map(bytes, chunks)).decode())
            try:
                self.server.load(self.context, [create.encode()], what=f"account {section.name}", short=True)
            except RunFailed as error:
                if _NO_SUCH_PLUGIN in error.message:
                    names.append(section.name)
        return names

    def reworded(self, _stored: Inventory, _restored: Inventory) -> list[str]:
        """Return what the comparison leaves out: the accounts that `restore` has warned of."""
        return [f"{kind} {name}" for name in self._without_plugin for kind in ("account", "grants")]

    def dump(self, sink: DumpSink) -> DumpProof:
        """Dump the whole scratch server, so that it can be compared with the backup.

        From then on, definitions that differ in wording are compared by recreating them on this server. That
        empties its tables, so it must not happen before the dump.
        """
        proof = dump(self.context, self.cluster, self.server, sink)
        self._digests = DefinitionComparer(self.context, self.server).digests
        return proof

    def inventory(self) -> Inventory:
        """Return a new reader that digests a dump's objects, to compare the backup with its restored copy."""
        now = self.context.clock.now()
        return DumpInventory(
            _USER, self._digests_now, zone_known=self.zone_known, rounds_floats=not self.exact_floats, now=now
        )

    def _digests_now(self, definitions: Mapping[str, Definition]) -> Mapping[str, int]:
        """Return a digest of each definition, by the method that applies at the time of this call.

        `dump` replaces the comparison by text with one on the server. This indirection makes inventories that
        were created before the dump use the new method too.
        """
        return self._digests(definitions)


def start(
    context: EngineContext,
    cluster: ClusterRef,
    manifest: Manifest,
    options: DrillOptions,
    quarters: ScratchLocation,
    *,
    time_zones: bool = False,
) -> MysqlScratch:
    """Start an empty server that is set up like the source of the backup, in the folder of `quarters`.

    Raise DependencyError if the programs are missing or have another version, Refused if the client programs
    reach another server, and RunFailed if the server does not start or lacks a storage engine. With
    `time_zones`, the time zone tables are filled even if the manifest does not call for them.
    """
    place = quarters.place
    folder = quarters.socket_folder
    catalog = catalog_of(manifest)
    if isinstance(place, HostRef):  # in a pod, HOME is set already
        place = replace(place, prefix=(*place.prefix, "env", f"HOME={folder}"))
    flavour = Flavour(catalog["flavour"])
    settings = server_options(catalog, options.settings)
    datadir_options = " ".join(
        option for option in settings if option.partition("=")[0].endswith(DATADIR_VARIABLES)
    )
    version = manifest.server_version
    if is_foreign(manifest):
        program, flavour = find_nearest_server(context, place, flavour, version, preferred=options.programs)
    else:
        program = find_server(context, place, flavour, version, preferred=options.programs)
    arguments = [folder, flavour, program, datadir_options, *settings, *QUIET]
    answer = capture(context, place, ["env", "LC_ALL=C", "sh", "-c", _START, "sh", *arguments])
    if answer.exit_status != 0:
        raise start_failure(answer.stderr, quarters.folder)
    # The server is disposable, so plans that change it need no confirmation.
    approving = replace(context, approve=lambda _: True)
    server = replace(connect(approving, place, user=_USER, password=""), scratch=True)
    _require_scratch_server(approving, server, folder)
    _check_engines(approving, server, storage_engines(catalog))
    if time_zones or needs_time_zones(catalog):
        capture(approving, place, ["sh", "-c", _TIME_ZONES, "sh", flavour, server.client])
    return MysqlScratch(
        approving,
        cluster,
        server,
        zone_known=bool(catalog.get("time_zone")),
        exact_floats=has_exact_floats(manifest),
    )


def without_accounts(scratch: MysqlScratch) -> MysqlScratch:
    """Leave the server no account but hasteward's, so that all others, including root, come from its data."""
    context, server = scratch.context, scratch.server
    drop_accounts = drop_accounts_sql([account_name(*pair) for pair in read_account_names(context, server)])
    server.run(
        context,
        f"RENAME USER root@localhost TO {account(RECOVERING, 'localhost')}",
        *drop_accounts,
        what="removing the accounts",
    )
    return replace(scratch, server=replace(server, user=RECOVERING))


def _require_scratch_server(context: EngineContext, server: Server, folder: str) -> None:
    """Raise Refused unless the client reaches the server whose data is in `folder`.

    An option file could send the client to a real server, which the restore test would then overwrite.
    """
    ((data,),) = server.rows(context, f"SELECT {as_hex('@@datadir')}")
    if (data or "").rstrip("/") != f"{folder}/data":
        raise Refused(
            f"the client programs connect to the server with its data in {data}, not to the scratch server",
            hint=ShellCommand(server.client, "--print-defaults")
            + "   # shows the options that they read from option files",
            code="scratch.other_server",
        )


def _check_engines(context: EngineContext, server: Server, wanted: Mapping[str, str]) -> None:
    """Raise RunFailed if the server lacks a storage engine. `wanted` maps each engine to a sample table.

    The server would silently load such tables into its default engine.
    """
    optional = [engine for engine in wanted if engine.lower() not in _BUILT_IN_ENGINES]
    if not optional:
        return
    supported = {
        row[0].lower() for row in server.table(context, "SHOW ENGINES") if row[1] in {"YES", "DEFAULT"}
    }
    missing = [f"{engine} (table {wanted[engine]})" for engine in optional if engine.lower() not in supported]
    if missing:
        raise RunFailed(
            f"the scratch server lacks the storage engine {', '.join(missing)}",
            hint=_PLUGIN_HINT,
            code="scratch.start",
        )


#: MariaDB or MySQL as a scratch server, for a restore test or a recovery
MYSQL: Final = ServerKind(
    title=lambda manifest: f"{manifest.catalog.get('flavour')} {short_release(manifest.server_version)}",
    databases="schemas",
    programs=lambda _manifest: "",  # `find_server` searches
    start=start,
    port=3306,
    takes_settings=True,
    empty_size=320 * 1024**2,
)
