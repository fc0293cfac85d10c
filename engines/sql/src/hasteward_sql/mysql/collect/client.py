"""Talks to a server through its own client programs.

The password is passed on standard input, never as an argument. So are the user's own options for login,
address and TLS; see `login_options`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import NamedTuple

from hasteward import (
    FED_DESCRIPTOR,
    Algorithm,
    Captured,
    EngineContext,
    HastewardError,
    Place,
    ProgramMissing,
    Question,
    Refused,
    RunFailed,
    StreamProof,
    capture,
    capture_each,
    located,
    upload,
)
from hasteward_sql.address import Address, Tls
from hasteward_sql.login import connection_hint
from hasteward_sql.mysql.facts.login_options import (
    ALL_OPTIONS,
    LOGIN_OPTIONS,
    LoginOptions,
    shows_wrapper,
    without_passwords,
)
from hasteward_sql.mysql.facts.privileges import Privileges, with_quoted_grantee
from hasteward_sql.mysql.facts.quoting import account, option_file, script
from hasteward_sql.mysql.facts.rejections import Omissions
from hasteward_sql.mysql.facts.session_settings import (
    ADMINS,
    FIRST_STATEMENT,
    LIMIT,
    NAMES,
    ORIGINAL_LIMIT,
    PARTIAL_REVOKES,
    RESTRICTED,
    SessionPurpose,
    set_statement,
)

#: Finds the client programs and their login options, runs the query ("$@") and prints the help of the dump
#: program, all in one exec to save round trips. A line "@@" follows the options and the answer. The input is
#: the option file with our password, which comes last and so wins. If both kinds are installed, a MySQL
#: server (no "MariaDB" in its version, here in hexadecimal) is dumped with the MySQL programs.
#: Before 10.10, MariaDB's programs use TLS that a server offers only if asked. So "ssl" is put before the
#: user's options, which can still turn it off, if the address may be on the network.
_FIND_PROGRAMS = r"""have() { command -v "$1" >/dev/null 2>&1; }
c= d=
for n in mariadb mysql; do have "$n" && { c=$n; break; }; done
for n in mariadb-dump mysqldump; do have "$n" && { d=$n; break; }; done
[ -n "$c" ] && [ -n "$d" ] || { echo "${c:--} ${d:--}"; exit 0; }
o=$(login_options "$c") && {
  case "$* $o" in *--protocol=socket*) ;; *host[\ =]*) o=$(printf '%s\n' '[client-mariadb]' ssl "$o") ;; esac
  a=$(run "$c" "$@")
}
r=$?
case $r$a in
  0*4D617269614442*) ;;
  0*) if have mysql && have mysqldump; then
    [ "$c" = mysql ] || o=$(login_options mysql) || r=1
    c=mysql d=mysqldump
  fi ;;
esac
printf '%s\n' "$c $d" "$o" @@
[ "$r" = 0 ] || exit "$r"
printf '%s\n' "$a" @@
run "$d" --help </dev/null || "$d" --no-defaults --help </dev/null
exit 0"""
#: A load gets its option file on descriptor 7, so a wrapper that closes it has to show here.
_RUN_WITH_OPTIONS = r"""run() {
  p=$1; shift
  { printf '%s\n' "$o"; cat; } | "$p" --defaults-file=/dev/fd/7 "$@" 7<&0 </dev/null
}
"""
FIND_PROGRAMS = LOGIN_OPTIONS + _RUN_WITH_OPTIONS + _FIND_PROGRAMS
#: the same for programs whose wrapper keeps our option file from them
_FIND_WRAPPERS = ALL_OPTIONS + 'run() { "$@"; }\n' + _FIND_PROGRAMS
#: MariaDB and MySQL both accept these statements and return the variables that they have
_SERVER_FACTS = (
    "SELECT {}, {}, {}, {}; SHOW GLOBAL VARIABLES LIKE 'wsrep_on';"
    " SHOW SESSION VARIABLES WHERE Variable_name IN ({}); SHOW GRANTS"
)
#: above any server's own limit, so that only the server's limit counts
_PACKET = "--max-allowed-packet=1G"
_DUMPER_VERSION = re.compile(rb" (\d+\.\d+\.\d+)(?:-\d+)?-MariaDB")
#: the default host in the help of the dump program, taken from its option files
_HOST = re.compile(rb"^host +(?!\(No default value\))(\S+)", re.MULTILINE)

#: Runs the function `work`. Every $t seconds the client command in "$@" sends SELECT 1 and, if it succeeds,
#: prints a line: a long silent statement then counts as progress, and a server that hangs still hits the
#: stall timeout. The option file arrives once and is needed many times, so it is kept in $f, and given on
#: descriptors 0 and 7. Each process is waited for by its own parent, so none is left as a zombie.
#: A new child of a shell that traps TERM can lose that signal, and would then never end. So the trap is set
#: after the heartbeat has started, and the heartbeat ends its own child with KILL.
_HEARTBEAT = r"""shift 2
{
  trap 'kill -KILL "$!"; wait; exit' TERM
  while :; do
    sleep "$t" &
    wait "$!"
    printf '%s\n' "$f" | "$@" --connect-timeout=5 -e 'SELECT 1' 7<&0 &
    wait "$!" && echo >&3
  done
} 3>&2 >/dev/null 2>&1 &
k=$!
trap : TERM
{ printf '%s\n' "$f" | work "$@"; } 4<&0
r=$?
{ kill "$k"; wait "$k"; } 2>/dev/null
exit "$r"
"""
#: for the query $2, with the option file on standard input
WITH_HEARTBEAT = 't=$1 q=$2 f=$(cat); work() { exec "$@" -e "$q"; }\n' + _HEARTBEAT
#: for an `upload`, which may be too long or too private for an argument; $2 is the option file
_UPLOAD_WITH_HEARTBEAT = 't=$1 f=$(cat "$2"); work() { exec "$@" 7<&0 <&4; }\n' + _HEARTBEAT
#: heartbeats per stall timeout
_HEARTBEATS = 4

#: MariaDB's client repeats a failed statement before its error: it is long, and may hold rows or passwords
_ECHO = re.compile(r"\A.*\n-{14}\n\n(?=ERROR )", re.DOTALL)
#: a client's warning about a --loose option that only the other product knows
_UNKNOWN = re.compile(r"^.*unknown (?:option|variable) '(?:--)?loose-.*\n", re.MULTILINE)
_TLS_OF_MYSQL = {
    Tls.DISABLE: ("ssl-mode=DISABLED",),
    Tls.REQUIRE: ("ssl-mode=REQUIRED",),
    Tls.VERIFY: ("ssl-mode=VERIFY_IDENTITY",),
}
_TLS_OF_MARIADB = {
    Tls.DISABLE: ("ssl-verify-server-cert=0", "ssl=0"),
    Tls.REQUIRE: ("ssl-verify-server-cert=0", "ssl=1"),
    Tls.VERIFY: ("ssl-verify-server-cert=1", "ssl=1"),
}
#: since this version of MariaDB, SUPER does not include SET USER
_SUPER_SPLIT = (11,)
_DENY_SINCE = (13, 1)
#: MySQL 5.7 lets only a user with SUPER set these for a session
_RESTRICTED_IN_MYSQL_5 = ("explicit_defaults_for_timestamp",)
_GRANT_VERBS = ("GRANT ", "REVOKE ", "DENY ")
_ESCAPED = re.compile(r"\\(.)")
Row = tuple[str | None, ...]


def release(version: str) -> tuple[int, ...]:
    """Return the numeric parts of a version: (10, 11, 6) for ``10.11.6-MariaDB``."""
    numbers = []
    for part in version.split("-", maxsplit=1)[0].split("."):
        if not part.isdigit():
            break
        numbers.append(int(part))
    return tuple(numbers)


class Flavour(StrEnum):
    """The product that a server runs."""

    MARIADB = "MariaDB"
    MYSQL = "MySQL"


@dataclass(frozen=True, slots=True)
class Server:
    """A server that has answered a query. MariaDB and MySQL name their client programs differently."""

    place: Place
    user: str
    client: str
    dumper: str
    #: the dump program's --help, which shows its version and the options that it knows
    dumper_help: bytes
    flavour: Flavour
    version: str
    #: the server's lower_case_table_names
    lower_case: int
    #: the checksum that verifies streams to and from `place`
    algorithm: Algorithm
    galera: bool = False
    password: str = field(repr=False, default="")
    #: session variables that matter to us, as a new session gets them; empty before the first query
    found: Mapping[str, str] = field(default_factory=dict)
    #: the server's time zone; "" means that of the host
    zone: str = ""
    #: the user's grants, as SHOW GRANTS prints them
    grants: tuple[str, ...] = ()
    address: Address = field(default_factory=Address)
    #: whether this is a temporary server, as for a restore test, which nobody else uses
    scratch: bool = False
    #: further option files, which the clients read whole, before our password
    option_files: tuple[str, ...] = ()
    #: the other servers of its cluster, where a run may ask them
    peers: tuple[Server, ...] = ()
    #: the time that our sessions take for the present, in seconds; 0 for the real one
    timestamp: int = 0
    #: the objects that the restore into this server has skipped
    omissions: Omissions = field(default_factory=Omissions, compare=False, repr=False)
    #: the part of the user's option files that the clients get; with None, they read those files themselves
    login_options: LoginOptions | None = field(default=None, repr=False)

    @property
    def where(self) -> str:
        """The server's name in messages."""
        return self.address.seen_from(self.place)

    @property
    def privileges(self) -> Privileges:
        """The privileges of the connected user."""
        return Privileges(self.grants, wildcards=self.found.get(PARTIAL_REVOKES) != "ON")

    @property
    def grantee(self) -> str:
        """The user's account, as a GRANT names it."""
        return account(*(self.privileges.account or (self.user, "%")))

    @property
    def sees_accounts(self) -> bool:
        """Whether the user can read the schema ``mysql``: accounts, their grants, and remote servers."""
        return not self.privileges.lacks(["SELECT"], "mysql")

    @property
    def has_deny(self) -> bool:
        """Whether the server has the statement DENY, which it shows only to a user who `sees_accounts`."""
        return self.flavour is Flavour.MARIADB and self.release >= _DENY_SINCE

    @property
    def sets_definers(self) -> bool:
        """Whether the user can create views and programs for other accounts."""
        enough = ["SET USER", "SET_USER_ID", "SET_ANY_DEFINER"]
        if self.flavour is Flavour.MYSQL or self.release < _SUPER_SPLIT:
            enough.append("SUPER")
        return self.privileges.has_any(enough)

    @property
    def feed(self) -> str:
        """The text of the clients' option file, with the login options and our password; "" without any."""
        lines = [f"!include {file}" for file in self.option_files]
        if self.login_options and self.login_options.text:
            lines.append(self.login_options.text)
        if self.password:
            lines.append(option_file(self.password))
        return "\n".join(lines)

    @property
    def release(self) -> tuple[int, ...]:
        """The server's version as numbers, such as (10, 11, 6)."""
        return release(self.version)

    @property
    def is_mysql_5(self) -> bool:
        """Whether this is a MySQL before 8.0, which has neither roles nor dynamic privileges."""
        return self.flavour is Flavour.MYSQL and self.release < (8,)

    def words(self, program: str, options: Sequence[str], *, password_file: str) -> list[str]:
        """Return the command line for a client program, with the connection options and `options`.

        `password_file` is the path at which the program can read `feed`, its option file. A client accepts
        that path only as its first option.
        """
        return [
            program,
            *self._file_options(program, password_file),
            *self.connection(),
            "--default-character-set=utf8mb4",
            _PACKET,
            *options,
        ]

    def _file_options(self, program: str, path: str) -> list[str]:
        """Return the option that makes `program` read `feed` at `path`, and none of the user's files.

        Behind a wrapper it reads those files anyway, and the options undo the user's habits in them.
        """
        login = self.login_options
        if login and login.has_wrapper:
            return list(login.dumper_resets if program == self.dumper else login.client_resets)
        if self.login_options is None and not self.option_files:
            return [f"--defaults-extra-file={path}"] if self.password else []
        return [f"--defaults-file={path}" if self.feed else "--no-defaults"]

    def connection(self) -> list[str]:
        """Return the client options for user, address and TLS."""
        return [f"--user={self.user}", *self._address_options(), *self._tls_options()]

    def _address_options(self) -> list[str]:
        """Return the client options that select the server's socket, or its host and port.

        Without --protocol, "localhost" would mean the socket, whatever the port.
        """
        address = self.address
        if address.socket:
            return ["--protocol=socket", "--host=localhost", f"--socket={address.host}"]
        if not address:
            return []
        options = ["--protocol=tcp", f"--host={address.host or 'localhost'}"]
        if address.port:
            options.append(f"--port={address.port}")
        return options

    def _tls_options(self) -> list[str]:
        """Return the client options for TLS, which differ between MariaDB and MySQL.

        The dump program's help shows which product is installed. The first query has no help text yet, so it
        passes both sets with the prefix ``loose-``, which makes a client ignore an unknown option.
        """
        address = self.address
        files = {"ca": address.ca, "cert": address.cert, "key": address.key or address.cert}
        file_options = [f"--ssl-{name}={file}" for name, file in files.items() if file]
        tls = address.tls
        if tls is None:
            return file_options
        if not self.dumper_help:
            settings = [f"loose-{setting}" for setting in _TLS_OF_MARIADB[tls] + _TLS_OF_MYSQL[tls]]
        elif b"--ssl-mode" in self.dumper_help:
            settings = list(_TLS_OF_MYSQL[tls])
        else:
            settings = list(_TLS_OF_MARIADB[tls])
        return file_options + [f"--{setting}" for setting in settings]

    def asking(self, purpose: SessionPurpose = SessionPurpose.ASKING) -> list[str]:
        """Return the client options that give a session predictable settings for `purpose`.

        They run a SET when the session starts. That SET depends on the server's defaults (`found`); until
        these are known, it only lifts the limit on rows. A `timestamp` is the time that the session takes for
        the present.
        """
        init_command = (
            set_statement(self.found, purpose, galera=self.galera) if self.found else FIRST_STATEMENT
        )
        if self.timestamp:
            prefix = "," if init_command else "SET"
            init_command += f"{prefix} timestamp = {self.timestamp}"
        return [f"--init-command={init_command}"] if init_command else []

    def dump_words(self, options: Sequence[str]) -> list[str]:
        """Return the command line of the dump program, which reads the password from standard input."""
        words = [*self._dump_settings(), *options]
        return self.words(self.dumper, words, password_file="/dev/stdin")  # noqa: S106 - not a password

    def _dump_settings(self) -> list[str]:
        """Return the dump program's options that override session variables which would change a dump.

        They pass a SET statement: by --init-command, or, to a MariaDB program without that option, in a
        connection string for --host. Raise Refused if a SET is needed and cannot be passed.
        """
        has_init_command = b"init-command" in self.dumper_help
        takes_connection_string = self._takes_connection_string()
        set_sql = set_statement(
            self.found, SessionPurpose.DUMPING, timeouts=has_init_command or takes_connection_string
        )
        if not set_sql:
            return []
        if has_init_command:
            return [f"--init-command={set_sql}"]
        if takes_connection_string or self.flavour is Flavour.MARIADB:
            if host := self._host():
                return [f"--host=host={host};init-command={{{set_sql}}}"]
            # without a host it uses the socket
            return [f"--host=init-command={{{set_sql}}}"]
        raise Refused(
            f"the server gives every session settings that change a dump, and {self.dumper} cannot change"
            f" them: {set_sql}",
            hint="set them with SET GLOBAL while the backup runs, or install a newer mysqldump",
            code="dump.settings",
        )

    def _takes_connection_string(self) -> bool:
        """Return whether the dump program is known to accept a connection string as --host.

        A dump's session must start with a SET, so that server defaults such as sql_select_limit or a short
        timeout cannot cut it off. A program without --init-command can still be given that SET as
        ``--host=init-command={SET ...}``. That works in MariaDB's releases with Connector/C 3.3 or newer.
        """
        match = _DUMPER_VERSION.search(self.dumper_help)
        dumper_release = release(match[1].decode()) if match else ()
        return dumper_release >= (10, 11) or (10, 6, 12) <= dumper_release < (10, 7)

    def _host(self) -> str:
        """Return the host to name in the dump program's connection string; "" for the socket.

        That string overrides --host, so it must repeat the host. If no address was given, the program would
        take the host from its option files, and its --help shows it.
        """
        if not self.address:
            configured = _HOST.search(self.dumper_help)
            return configured[1].decode() if configured else ""
        if self.address.socket:
            return ""
        return self.address.host or "localhost"

    def rows(self, context: EngineContext, sql: str) -> list[Row]:
        """Return the rows of a query whose columns are all wrapped in `as_hex`, or raise RunFailed."""
        return [_decode_row(line) for line in self.plain(context, sql).splitlines()]

    def lines(self, context: EngineContext, sql: str) -> list[str]:
        """Return the unescaped lines of a statement with one column, such as SHOW GRANTS."""
        return [_ESCAPED.sub(_unescape, line) for line in self.plain(context, sql).split("\n") if line]

    def table(self, context: EngineContext, sql: str) -> list[list[str]]:
        """Return the unescaped rows of a statement with several columns. NULL arrives as the text "NULL"."""
        return [
            [_ESCAPED.sub(_unescape, part) for part in line.split("\t")]
            for line in self.plain(context, sql).split("\n")
            if line
        ]

    def plain(self, context: EngineContext, sql: str) -> str:
        """Return the output of statements in the client's batch format, or raise RunFailed."""
        return self._checked_output(self.attempt(context, sql))

    def attempt(
        self, context: EngineContext, sql: str, *, column_names: bool = False, force: bool = False
    ) -> Captured:
        """Run statements, and return the client's output and exit status.

        The client stops at the first error unless `force` is set.
        """
        command = self._query_command(sql, column_names=column_names)
        argv = [*command.argv, "--force"] if force else command.argv  # -e would undo an earlier --force
        return capture(context, command.place, argv, feed=command.feed)

    def _query_command(self, sql: str, *, column_names: bool = False) -> Question:
        """Return the client command that runs `sql` in batch mode, with the password on standard input."""
        headings = "--column-names" if column_names else "--skip-column-names"
        options = [*self.asking(), "--batch", headings, "-e", sql]
        argv = self.words(self.client, options, password_file="/dev/stdin")  # noqa: S106 - not a password
        return Question(self.place, argv, self.feed)

    def _checked_output(self, answer: Captured) -> str:
        """Return the client's output as text. Raise RunFailed with its error message if it has failed."""
        if answer.exit_status != 0:
            raise self.failure(answer)
        # a literal in a definition may be in another character set, or binary
        return answer.stdout.decode(errors="surrogateescape")

    def failure(self, answer: Captured) -> RunFailed:
        """Return the error for a run of the client that has failed."""
        reason = one_line(_ECHO.sub("", _UNKNOWN.sub("", answer.stderr)))
        error = RunFailed(
            # not by its name: MariaDB's client may be the one that talks to MySQL
            f"the database client {located(self.where)} exited with {answer.exit_status}: {reason}",
            hint=connection_hint(reason, self.place, given=bool(self.password)),
            code="sql.failed",
        ).of_program("the database client", answer.exit_status, without_passwords(reason))
        self.name_option_files(error)
        return error

    def name_option_files(self, error: HastewardError) -> None:
        """If option files may have caused a program's `error`, name them in its hint."""
        overridden = {option[2:].partition("=")[0] for option in self.connection()}
        if self.address:
            overridden.add("port" if self.address.socket else "socket")
        if self.password:
            overridden.add("password")
        error.message = without_passwords(error.message)
        if self.login_options and (hint := self.login_options.hint(error.message, overridden)):
            error.add_hint(hint)

    @contextmanager
    def naming_option_files(self) -> Iterator[None]:
        """Apply `name_option_files` to the failure of a program in the block."""
        try:
            yield
        except RunFailed as error:
            self.name_option_files(error)
            raise

    def load(
        self,
        context: EngineContext,
        chunks: Iterable[bytes | memoryview],
        *,
        what: str,
        schema: str = "",
        short: bool = False,
        known: str = "",
        force: bool = False,
        silent: bool = False,
    ) -> StreamProof:
        """Pipe SQL into the client, which stops at the first error unless `force` is set.

        `what` names the work in error messages, and `schema` is the default schema. `short` speeds up a
        script that fits into memory. `known` is the digest of `chunks`, if the caller has it.

        `silent` is for statements that run long without output: a heartbeat keeps them from counting as
        stalled while the server still answers other connections. The client's echo of a failed statement is
        removed from the error, because it may hold rows or passwords.
        """
        # without --comments the client removes those in the bodies of stored programs
        options = [*self.asking(SessionPurpose.WRITING), "--batch", "--binary-mode", "--comments"]
        if force:
            options.append("--force")
        if schema:
            options.append(f"--database={schema}")
        argv = self.words(self.client, options, password_file=FED_DESCRIPTOR)
        if silent:
            password_file = FED_DESCRIPTOR if self.feed else "/dev/null"
            argv = [
                "sh",
                "-c",
                _UPLOAD_WITH_HEARTBEAT,
                "sh",
                _heartbeat_interval(context),
                password_file,
                *argv,
            ]
        try:
            return upload(
                context,
                self.place,
                argv,
                chunks,
                what=what,
                algorithm=self.algorithm,
                feed=self.feed,
                short=short,
                known=known,
                with_digest=False,
            )
        except RunFailed as error:
            if error.program_stderr:
                raise error.reworded(stderr=_ECHO.sub("", error.program_stderr)) from None
            raise

    def run(self, context: EngineContext, *statements: str, what: str) -> None:
        """Run these statements in one session, or raise RunFailed. `what` names the work in the error."""
        self.load(context, [script(statements)], what=what, short=True)


def _heartbeat_interval(context: EngineContext) -> str:
    """Return the seconds between two heartbeats, as an argument for the shell script."""
    return str(max(1, int(context.tuning.stall_seconds / _HEARTBEATS)))


def plain_each(context: EngineContext, servers: Sequence[Server], sql: str) -> list[str]:
    """Run `sql` on all `servers` in parallel, and return the output of each. The first error is raised.

    A heartbeat keeps a long, silent statement from counting as stalled, as long as its server still answers
    other connections.
    """
    questions = []
    for server in servers:
        file = "/dev/stdin"
        options = [*server.asking(), "--batch", "--skip-column-names"]
        client_argv = server.words(server.client, options, password_file=file)
        argv = ["sh", "-c", WITH_HEARTBEAT, "sh", _heartbeat_interval(context), sql, *client_argv]
        questions.append(Question(server.place, argv, server.feed))
    answers = capture_each(context, questions)
    outputs = []
    for server, answer in zip(servers, answers, strict=True):
        if isinstance(answer, HastewardError):
            raise answer
        outputs.append(server._checked_output(answer))  # noqa: SLF001  its own
    return outputs


def as_hex(expression: str) -> str:
    """Wrap an SQL expression in HEX(), so that `Server.rows` can decode any content and recognise NULL."""
    return f"HEX(CONVERT({expression} USING utf8mb4))"


def _unescape(match: re.Match[str]) -> str:
    """Return the character for a backslash escape in the client's batch output."""
    return {"n": "\n", "t": "\t", "0": "\0"}.get(match[1], match[1])


def _decode_row(line: str) -> Row:
    """Decode a line of tab-separated hexadecimal columns. NULL becomes None."""
    return tuple(None if part == "NULL" else bytes.fromhex(part).decode() for part in line.split("\t"))


def one_line(text: str) -> str:
    """Return the end of a program's output on one line, for an error message."""
    return " ".join(text.split())[-500:]


class _FoundPrograms(NamedTuple):
    """What `FIND_PROGRAMS` prints. `output` has the answer to the query, and the dump program's help."""

    client: str
    dumper: str
    options: str
    output: bytes

    @classmethod
    def parse(cls, answer: Captured, place: Place) -> _FoundPrograms:
        """Split the script's output. Raise ProgramMissing if it has printed "-" for a program."""
        programs, _, rest = answer.stdout.partition(b"\n")
        options, _, output = rest.partition(b"\n@@\n")
        client, _, dumper = programs.decode().partition(" ")
        if "-" in {client, dumper}:
            raise ProgramMissing(
                f"there is no {'client' if client == '-' else 'dump program'} of MySQL or MariaDB"
                f" {located(place)}",
                hint="install mariadb and mariadb-dump, or mysql and mysqldump, there",
                code="sql.no_client",
            )
        return cls(client, dumper, options.decode(errors="surrogateescape"), output)


def connect(
    context: EngineContext, place: Place, *, user: str, password: str, address: Address | None = None
) -> Server:
    """Find the client programs in `place`, and read the server's version, settings and the user's grants.

    Raise DependencyError if a program is missing, and RunFailed if the connection fails.
    """
    # just enough to build the first command; its answer replaces the placeholders
    blank = Server(
        place=place,
        user=user,
        client="sh",
        dumper="",
        dumper_help=b"",
        flavour=Flavour.MYSQL,
        version="",
        lower_case=0,
        algorithm=Algorithm.SHA256,
        password=password,
        address=address or Address(),
    )
    requires_tls = blank.address.tls in {Tls.REQUIRE, Tls.VERIFY}
    sql = _facts_sql(requires_tls=requires_tls)
    answer = _find_programs(context, blank, FIND_PROGRAMS, sql)
    # Our password cannot get past a wrapper, so with one the first answer explains the failure.
    has_wrapper = shows_wrapper(answer.stderr) and not password
    if has_wrapper:
        answer = _find_programs(context, blank, _FIND_WRAPPERS, sql)
    found = _FoundPrograms.parse(answer, place)
    login_options = LoginOptions.behind_wrapper(found.options) if has_wrapper else LoginOptions(found.options)
    if login_options.client_resets:  # The user's options have shaped that answer.
        answer = _find_programs(context, replace(blank, login_options=login_options), _FIND_WRAPPERS, sql)
        found = _FoundPrograms.parse(answer, place)
    blank = replace(
        blank,
        client=found.client,
        dumper=found.dumper,
        algorithm=answer.algorithm,
        login_options=login_options,
    )
    blank._checked_output(answer)  # noqa: SLF001  its own
    server = _with_facts(blank, found.output, requires_tls=requires_tls)
    if not server.privileges.unlimited:
        server = replace(server, grants=_read_grants(context, server))
    if server.has_deny and server.sees_accounts:
        server = _with_unlisted_denial(context, server)
    if server.flavour is Flavour.MYSQL and not server.privileges.has_any(ADMINS):
        # Only an administrator may set these variables. Our sessions set none that is missing from `found`.
        restricted = _RESTRICTED_IN_MYSQL_5 if server.is_mysql_5 else RESTRICTED
        settable = {name: value for name, value in server.found.items() if name not in restricted}
        return replace(server, found=settable)
    return server


def _facts_sql(*, requires_tls: bool) -> str:
    """Return the first query to a server: its version, its settings, the grants, and the TLS cipher."""
    variables = ", ".join(f"'{name}'" for name in NAMES)
    columns = ("VERSION()", "@@lower_case_table_names", ORIGINAL_LIMIT, "@@global.time_zone")
    sql = _SERVER_FACTS.format(*map(as_hex, columns), variables)
    if requires_tls:
        sql += "; SHOW SESSION STATUS LIKE 'Ssl_cipher'"
    return sql


def _with_facts(blank: Server, output: bytes, *, requires_tls: bool) -> Server:
    """Return `blank`, a server known only by its login, completed with its version, settings and grants.

    `output` has the answer to `_facts_sql`, a line ``@@``, and the dump program's help. Raise RunFailed if
    TLS is required and the connection was not encrypted.
    """
    facts, _, dumper_help = output.partition(b"\n@@\n")
    first_line, *lines = facts.decode().split("\n")
    version, lower_case, limit, zone = _decode_row(first_line)
    variables = dict(line.split("\t", 1) for line in lines if re.match(r"\w+\t", line))
    # The query's own session had lifted sql_select_limit. `limit` is the value from before that.
    variables[LIMIT] = str(limit)
    # MariaDB's client continues without TLS if it need not verify a certificate
    if requires_tls and not variables.pop("Ssl_cipher", ""):
        raise RunFailed(
            f"the server {located(blank.where)} does not offer TLS",
            hint="give it a certificate, or connect with --db-tls disable",
            code="sql.failed",
        )
    return replace(
        blank,
        dumper_help=dumper_help,
        flavour=Flavour.MARIADB if "mariadb" in str(version).lower() else Flavour.MYSQL,
        version=str(version),
        lower_case=int(lower_case or 0),
        galera=variables.pop("wsrep_on", "") == "ON",
        found=variables,
        zone="" if zone in {None, "SYSTEM"} else str(zone),
        grants=tuple(with_quoted_grantee(line) for line in lines if line.startswith(_GRANT_VERBS)),
    )


def _find_programs(context: EngineContext, blank: Server, finder: str, sql: str) -> Captured:
    """Run the script `finder`, such as `FIND_PROGRAMS`, with the first query, `sql`."""
    # The script gives the client its option file, so `words` is to add none.
    question = replace(blank, password="")._query_command(sql)  # noqa: SLF001  its own
    argv = list(question.argv)
    if blank.address:
        # the client would otherwise wait minutes for a host that drops packets
        argv.append("--connect-timeout=10")
    return capture(context, blank.place, ["sh", "-c", finder, *argv], feed=blank.feed)


def _with_unlisted_denial(context: EngineContext, server: Server) -> Server:
    """Add a DENY on the schema ``mysql`` to the grants if the server applies one, which it never lists."""
    answer = server.attempt(context, "SELECT 1 FROM mysql.global_priv LIMIT 0")
    if "ERROR 1142 " not in answer.stderr:
        return server
    return replace(server, grants=(*server.grants, f"DENY SELECT ON `mysql`.* TO {server.grantee}"))


def _read_grants(context: EngineContext, server: Server) -> tuple[str, ...]:
    """Read the user's grants including its active roles, with names quoted as in our later sessions."""
    sql = "SHOW GRANTS"
    # The grant of a role has no ON. MySQL lists a role's privileges only if USING names the role.
    has_roles = any(" ON " not in line for line in server.grants)
    if server.flavour is Flavour.MYSQL and has_roles:
        ((roles,),) = server.rows(context, f"SELECT {as_hex('CURRENT_ROLE()')}")
        if roles and roles != "NONE":
            sql += f" FOR CURRENT_USER() USING {roles}"
    return tuple(map(with_quoted_grantee, server.lines(context, sql)))
