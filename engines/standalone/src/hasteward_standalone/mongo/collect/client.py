"""Runs MongoDB's tools. The password is in a configuration that they read from a pipe.

They are also all that is needed to administer the server: the prelude of a dump lists its collections, and
an oplog of ours carries commands. A login that may not apply one inserts and drops with mongoimport.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import posixpath
import re
import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

import bson
from bson import json_util

from hasteward import (
    Algorithm,
    Coprocess,
    DependencyError,
    EngineContext,
    Place,
    ProgramMissing,
    RunFailed,
    Unproven,
    capture,
    coprocess,
    download,
    located,
    upload,
)
from hasteward_sql import Address, Tls, connection_hint
from hasteward_standalone.mongo.collect.archive import (
    OPLOG,
    ArchiveReader,
    ArchiveWriter,
    Collection,
    CollectionName,
    Documents,
    Piece,
    Prelude,
)
from hasteward_standalone.mongo.collect.damage import DisruptedError, dump_error
from hasteward_standalone.mongo.collect.oplog import as_pieces

PORT = 27017
#: the database of users who log in by their certificate
EXTERNAL = "$external"
#: the option that also loads documents that are older than their collection's validator
BYPASS = "--bypassDocumentValidation"
#: part of the error when a validator rejects a document
VALIDATION_FAILED = "failed validation"
#: Collections that are not interleaved give the same bytes each time, which the repository stores once.
ONE_AT_A_TIME = "--numParallelCollections=1"
#: With --quiet, the tools do not say why they fail. Without, their progress bars would hide a stall.
_DUMP = r"""trap : TERM
{ said=$(trap : TERM; mongodump --archive --config=/dev/stdin "$@" 2>&1 >&3); } 3>&1 && exit
status=$?
printf '%s\n' "$said" | tail -n 5 >&2
exit "$status"
"""
#: Arguments: how many lines of its log mongodump may write, its options. It is killed at the next, whatever
#: that says: it announces each collection, and it has written the prelude by then. Left to go on, it would
#: read ahead, and a damaged collection can crash the server. One that has failed may finish its message.
_LIST = r"""trap : TERM
exec 3>&1
allowed=$1; shift
sh -c 'echo $$; exec mongodump -j 1 --archive --config=/dev/stdin "$@" 2>&1 >&3' sh "$@" | {
  trap : TERM; read -r pid; said=
  while IFS= read -r line; do
    case ${line#*[[:space:]]} in Failed:*) allowed=-1 ;; esac
    [ "$allowed" != 0 ] || { kill -KILL "$pid"; exit 0; }
    allowed=$((allowed - 1))
    said="$said$line
"
  done
  printf %s "$said" | tail -n 5 >&2; exit 1
}
"""
#: Only its debug log shows the names that the server has listed for mongodump.
_LIST_DATABASES = r"""mongodump -vvvv --archive --config=/dev/stdin "$@" 2>&1 >/dev/null |
  sed -n '/found databases: /{s/.*found databases: //p;q;}'
"""
#: Unlike the counters of operations, it includes each batch of a long write, and the deletes of TTL indexes.
_COMMITS = "wiredTiger.transaction.transactions committed"
#: the most warnings that mongodump is expected to log before the prelude
_MAX_WARNINGS = 20
#: Arguments: seconds, a database that the login can read, the program, its options in quotes, those of the
#: connection. An index is built in silence, so a line is printed whenever the server answers another client;
#: one that hangs is still a stall. A new child of a shell that traps TERM can lose that signal, so the trap
#: is set after the heartbeat has started, and the heartbeat ends its own child with KILL.
_LOAD = r"""t=$1 d=$2 p=$3 o=$4 f=$(cat <&7); shift 4
command -v "$p" >/dev/null || { echo "$p is not installed" >&2; exit 127; }
{
  trap 'kill -KILL "$!"; wait; exit' TERM
  while :; do
    sleep "$t" &
    wait "$!"
    printf '%s\n' "$f" | mongodump --archive --config=/dev/stdin "$@" --db="$d" -c hasteward_none &
    wait "$!" && echo >&3
  done
} 3>&2 >/dev/null 2>&1 </dev/null &
k=$!
trap : TERM
exec 9<&0
eval "set -- \"\$@\" $o"
said=$(trap : TERM; printf '%s\n' "$f" | "$p" --config=/dev/fd/7 "$@" 7<&0 <&9 2>&1)
status=$?
{ kill "$k"; wait "$k"; } 2>/dev/null
[ "$status" = 0 ] || printf '%s\n' "$said" | tail -n 5 | cut -c 1-1500 >&2
exit "$status"
"""
#: the exit status of a shell for a program that is not installed
_NOT_FOUND = 127
#: heartbeats per stall timeout
_HEARTBEATS = 4
#: the exit status of a shell for a program that got SIGKILL
_KILLED = 137
#: the log of a tool that has exited with status 1, and in it the last cause
_FAILED = re.compile(r"\A.*\tFailed: ([^\n]*).*", re.DOTALL)
_CLOSED = re.compile(r"EOF|connection reset|broken pipe|unexpectedly closed")
_UNREACHABLE = re.compile(r"dial tcp|i/o timeout|deadline exceeded")
_HINTS = {
    "not authorized": "a backup needs the role backup; a restore needs the role restore too",
    "NotWritablePrimary|NotPrimary|not primary": "restore into the primary: --db-host HOST",
    VALIDATION_FAILED: (
        "--force restores with validationLevel off; or grant the role dbOwner, which can bypass it"
    ),
}
_DENIED = re.compile(r"Unauthorized|not authorized|not allowed")


class _Listed(Exception):
    """Ends a dump after its prelude."""

    def __init__(self, prelude: Prelude) -> None:
        self.prelude = prelude


class _FoundDocument(Exception):
    """Ends a dump at its first document."""


class Access(NamedTuple):
    """The databases that a login may list, by whether it may read all of each."""

    readable: tuple[str, ...]
    denied: frozenset[str]


@dataclass(frozen=True, slots=True)
class Client:
    """MongoDB's tools in `place`, and their login.

    Without a `user` or an `auth_database` they do not authenticate. `scratch` marks a server that no other
    run can reach. `home` is a database that the login can read. `readable` names all of them if the login
    may list others too, on which a dump of the whole server fails.
    """

    place: Place
    algorithm: Algorithm
    address: Address
    user: str = ""
    password: str = field(default="", repr=False)
    auth_database: str = ""
    scratch: bool = False
    home: str = "admin"
    readable: tuple[str, ...] = ()

    def __str__(self) -> str:
        return self.address.seen_from(self.place)

    def listing(self, context: EngineContext) -> Prelude:
        """List the server's collections. If the login may list more than it may read, list the rest."""
        readable = self.readable
        if not readable:
            try:
                return self.prelude(context)
            except RunFailed as error:
                readable, _ = self.split_by_access(context, error)
        parts = [self.prelude(context, f"--db={name}") for name in readable]
        return Prelude(parts[0].header, tuple(entry for part in parts for entry in part.collections))

    def split_by_access(self, context: EngineContext, error: RunFailed) -> Access:
        """Find the databases that the login can read, after a dump of all has failed with `error`.

        Raise that error if it has another cause, or if there are none.
        """
        if not _DENIED.search(error.message):
            raise error
        names = [name for name in self.database_names(context) if name not in {"config", "local"}]
        readable = tuple(name for name in names if not self.is_hidden(context, name))
        if not readable:
            raise error
        return Access(readable, frozenset(names) - set(readable))

    def is_hidden(self, context: EngineContext, database: str) -> bool:
        """Return whether a database is hidden from this login, as opposed to readable or dropped.

        A server may list only what the login can read. Asked by name, it denies access to a hidden database.
        """
        return bool(self.denial(context, database))

    def denial(self, context: EngineContext, database: str) -> str:
        """Return the error with which the server denies this login a dump of the database, or ""."""
        try:
            self.prelude(context, f"--db={database}")
        except RunFailed as error:
            if not _DENIED.search(error.message):
                raise
            return error.message
        return ""

    def prelude(self, context: EngineContext, *options: str) -> Prelude:
        """Start a dump with these options, and stop it after its list of collections."""

        def stop(piece: Piece) -> None:
            assert isinstance(piece, Prelude)  # noqa: S101  it is the first; for the type checker
            raise _Listed(piece)

        for allowed_lines in itertools.count():
            try:
                self._run_dump(context, [*self._shell_command(_LIST), str(allowed_lines)], stop, options)
            except _Listed as listed:
                return listed.prelude
            except Unproven:  # It was killed at a warning before the prelude.
                if allowed_lines == _MAX_WARNINGS:
                    raise
        raise AssertionError  # the loop has no end

    def database_names(self, context: EngineContext) -> list[str]:
        """Return the databases that a login may list although it cannot dump them all; none if unknown."""
        argv = [*self._shell_command(_LIST_DATABASES), *self._login_options()]
        answer = capture(context, self.place, argv, feed=self._configuration(context))
        names = answer.stdout.decode().removesuffix("\n").split(", ")
        if all(name.startswith(("`", '"')) for name in names):  # newer tools quote them
            names = [name[1:-1] for name in names]
        return names if all(name and "\\" not in name for name in names) else []

    def commits(self, context: EngineContext) -> int | None:
        """Return how many writes a single server has committed; None if it is at work, or does not tell.

        This takes two seconds. A commit is counted before others see it, so the last second must have none.
        """
        argv = [*self._shell_command('exec mongostat --config=/dev/stdin "$@"'), *self._login_options()]
        argv += ["--json", "--rowcount=1", "-o", f"{_COMMITS}=all,{_COMMITS}.diff()=recent"]
        answer = capture(context, self.place, argv, feed=self._configuration(context))
        try:
            (counts,) = json.loads(answer.stdout).values()
            return None if int(counts["recent"]) else int(counts["all"])
        except KeyError, ValueError:
            return None

    def dump(self, context: EngineContext, take: Callable[[Piece], None], *options: str) -> None:
        """Run mongodump and pass each piece to `take`. The archive is verified only when this returns."""
        self._run_dump(context, self._shell_command(_DUMP), take, options)

    def _run_dump(
        self,
        context: EngineContext,
        script: Sequence[str],
        take: Callable[[Piece], None],
        options: Sequence[str],
    ) -> None:
        reader = ArchiveReader()
        last: CollectionName | None = None

        def write(data: bytes | memoryview) -> None:
            nonlocal last
            for piece in reader.feed(data):
                last = None if isinstance(piece, Prelude) else piece.name
                take(piece)

        argv = [*script, *self._login_options(), *options]
        # A server that has crashed on a collection may be back in time for the driver's second attempt.
        feed = self._configuration(context, retryReads="false")
        try:
            download(
                context,
                self.place,
                argv,
                write,
                what="mongodump",
                algorithm=self.algorithm,
                feed=feed,
                with_digest=False,
            )
        except DisruptedError:  # raised by `take`
            raise
        except RunFailed as error:
            blamed = last if error.code == "dump.failed" else None  # not if the repository has failed
            raise dump_error(error.message, blamed) or self._explained(error) from error
        reader.finish()

    def offers_tls(self, context: EngineContext) -> bool:
        """Return whether the first member that answers accepts TLS from this client, and does not hang up."""
        for member in self.address.host.rpartition("/")[2].split(","):
            address = Address(member, self.address.port, Tls.REQUIRE)
            said = replace(self, address=address, password="").greet(context)
            if not _UNREACHABLE.search(said):
                return not _CLOSED.search(said)
        return True  # Nothing speaks against it, and the next command reports the failure.

    def greet(self, context: EngineContext) -> str:
        """Connect once without a login, and return the error, which shows how far that has come.

        Only in the mode for load balancers does the driver not go on trying. A server rejects that mode.
        """
        script = "exec mongodump --archive --config=/dev/stdin --db=admin -c hasteward_none"
        feed = self._configuration(context, loadBalanced="true", connectTimeoutMS="10000")
        return capture(context, self.place, self._shell_command(script), feed=feed).stderr

    def dump_collection(
        self, context: EngineContext, take: Callable[[Piece], None], name: CollectionName, *options: str
    ) -> None:
        """Dump a single collection, and pass each piece of the archive to `take`."""
        self.dump(context, take, f"--db={name.database}", f"--collection={name.collection}", *options)

    def has_documents(self, context: EngineContext, name: CollectionName) -> bool:
        """Return whether a collection has a document: start its dump, and stop that at the first."""

        def stop(piece: Piece) -> None:
            if isinstance(piece, Documents) and piece.documents:
                raise _FoundDocument

        try:
            self.dump_collection(context, stop, name)
        except _FoundDocument:
            return True
        return False

    def can_export(self, context: EngineContext) -> bool:
        """Return whether mongoexport is installed. Some hosts have only the tools to dump and restore."""
        return self._has_tool(context, "mongoexport")

    def _has_tool(self, context: EngineContext, program: str) -> bool:
        return capture(context, self.place, self._shell_command(f"command -v {program}")).exit_status == 0

    def raise_unless_started(self, context: EngineContext, program: str, error: RunFailed) -> None:
        """Raise DependencyError if `error` is no answer of the server, because `program` has not started."""
        if error.program_status != _NOT_FOUND:
            return
        if not self._has_tool(context, program):
            raise missing_tool_error(program, self.place) from error
        # A program that lacks a shared library has the same exit status.
        raise DependencyError(
            f"{program} {located(self.place)} cannot start: {error.program_stderr}",
            hint="install the MongoDB Database Tools there again",
            code="mongo.no_client",
        ) from error

    def export(self, context: EngineContext, name: CollectionName, *options: str) -> list[dict[str, Any]]:
        """Return the few documents that these options select. Only mongoexport can sort."""
        argv = [*self._shell_command('exec mongoexport --config=/dev/stdin "$@"'), *self._login_options()]
        argv += [f"--db={name.database}", f"--collection={name.collection}", *options]
        answer = capture(context, self.place, argv, feed=self._configuration(context))
        if answer.exit_status == _NOT_FOUND:
            raise missing_tool_error("mongoexport", self.place)
        if answer.exit_status != 0:
            with self.explaining_errors():
                message = (
                    f"mongoexport {located(self.place)} exited with {answer.exit_status}: {answer.stderr}"
                )
                error = RunFailed(message, code="dump.failed")
                raise error.of_program("mongoexport", answer.exit_status, answer.stderr)
        return [json_util.loads(line) for line in answer.stdout.splitlines()]

    def documents(self, context: EngineContext, name: CollectionName) -> list[dict[str, Any]]:
        """Return all documents of a small collection, sorted by ``_id``."""
        pieces: list[Piece] = []
        self.dump_collection(context, pieces.append, name)
        rows: list[dict[str, Any]] = []
        for piece in pieces:
            if isinstance(piece, Documents):
                rows += [bson.decode(document) for document in piece.documents]
        return sorted(rows, key=lambda row: row["_id"])

    def start_script(
        self, context: EngineContext, script: str, arguments: Sequence[str], *, what: str
    ) -> contextlib.AbstractContextManager[Coprocess]:
        """Start a shell script as a coprocess, with all that it needs to call the tools.

        Its arguments are `arguments`, followed by the login options. The YAML with the URI and the password
        arrives through a pipe. `what` names the script in messages.
        """
        argv = [*self._shell_command(script), *arguments, *self._login_options()]
        return coprocess(context, self.place, argv, what=what, feed=self._configuration(context))

    def load(self, context: EngineContext, pieces: Iterable[Piece], *options: str, what: str) -> None:
        """Load the pieces of an archive with mongorestore. `what` names the action in messages."""
        self._send(
            context, "mongorestore", ["--archive", *options], map(ArchiveWriter().encode, pieces), what=what
        )

    def import_json(
        self,
        context: EngineContext,
        name: CollectionName,
        documents: Sequence[Mapping[str, Any]],
        *options: str,
    ) -> None:
        """Insert documents with mongoimport."""
        import_options = [
            f"--db={name.database}",
            f"--collection={name.collection}",
            "--stopOnError",
            *options,
        ]
        text = "\n".join(map(json.dumps, documents)) + "\n"
        self._send(context, "mongoimport", import_options, [text.encode()], what=f"writing to {name}")

    def _send(
        self,
        context: EngineContext,
        program: str,
        program_options: Sequence[str],
        chunks: Iterable[bytes],
        *,
        what: str,
    ) -> None:
        """Stream `chunks` into mongorestore or mongoimport.

        The script prints heartbeats while the server answers, so that a silent index build is not a stall.
        """
        heartbeat_seconds = max(1, int(context.tuning.stall_seconds / _HEARTBEATS))
        argv = [
            *self._shell_command(_LOAD),
            str(heartbeat_seconds),
            self.home,
            program,
            shlex.join(program_options),
            *self._login_options(),
        ]
        feed = self._configuration(context)
        with self.explaining_errors():
            upload(
                context,
                self.place,
                argv,
                chunks,
                what=what,
                algorithm=self.algorithm,
                feed=feed,
                with_digest=False,
            )

    def _shell_command(self, script: str) -> list[str]:
        """Return the command that runs a shell script, in the socket's folder if the address is a socket.

        The tools turn the path of a socket into lower case, so they are given only its file name.
        """
        folder = posixpath.dirname(self.address.host) if self.address.socket else ""
        if folder:
            script = f"cd {shlex.quote(folder)} || exit\n{script}"
        return ["sh", "-c", script, "sh"]

    def _login_options(self) -> list[str]:
        """Return the tools' options for logging in, without the password, which is passed in ``--config``."""
        login = [f"--username={self.user}"] if self.user else []
        if self.auth_database == EXTERNAL and not self.password:
            login.append("--authenticationMechanism=MONGODB-X509")
        if login:
            login.append(f"--authenticationDatabase={self.auth_database or 'admin'}")
        return ["--serverSelectionTimeout=10", *login]

    def _configuration(self, context: EngineContext, **uri_options: str) -> str:
        """Return the YAML for the tools' ``--config``, with the connection URI and the password.

        This keeps both off the command line.
        """
        address = self.address
        query = {"appName": f"hasteward-{context.run.id}", **uri_options}
        if address.tls is Tls.REQUIRE:
            query |= {"tls": "true", "tlsInsecure": "true"}
        elif address.tls is Tls.VERIFY or address.cert:
            query |= {"tls": "true"}
            if address.ca:
                query |= {"tlsCAFile": address.ca}
        if address.key:
            query |= {"tlsCertificateFile": address.cert, "tlsPrivateKeyFile": address.key}
        elif address.cert:
            query |= {"tlsCertificateKeyFile": address.cert}
        replica_set, _, host = (address.text or "localhost").rpartition("/")
        if address.socket:
            host = _percent_encoded(host)
        elif replica_set:
            query |= {"replicaSet": replica_set}
        options = "&".join(f"{name}={_percent_encoded(value)}" for name, value in query.items())
        values = {"uri": f"mongodb://{host}/?{options}", "password": self.password}
        return "".join(f'{name}: "{_yaml_escaped(value)}"\n' for name, value in values.items() if value)

    @contextlib.contextmanager
    def explaining_errors(self) -> Iterator[None]:
        """Shorten a failure of the tools to its cause, and add the remedy."""
        try:
            yield
        except RunFailed as error:
            raise self._explained(error) from error

    def _explained(self, error: RunFailed) -> RunFailed:
        if error.program_status == 1:
            error = error.reworded(stderr=_FAILED.sub(r"\1", error.program_stderr))
        message = error.message
        hint = connection_hint(message, self.place, given=bool(self.password)) or _hint_for(error)
        if "--db-user" in hint:
            hint += ", and --auth-database NAME the database of that user"
        if self.address.tls and not self.address.cert and _CLOSED.search(message):
            hint += "; a server with a CA may demand a certificate of each client: --db-cert FILE"
        explained = RunFailed(message, hint=hint, code=error.code)
        return explained.of_program(error.program_task, error.program_status, error.program_stderr)


def _hint_for(error: RunFailed) -> str:
    """Return the remedy for a tool's failure, or else the error's own hint."""
    if error.program_status == _KILLED:
        return "it was killed, most likely for lack of memory: raise the limit where it runs"
    for pattern, hint in _HINTS.items():
        if re.search(pattern, error.message):
            return hint
    return error.hint


def _percent_encoded(text: str) -> str:
    return re.sub(rb"[^\w./-]", lambda match: b"%%%02X" % match[0][0], text.encode()).decode()


def _yaml_escaped(text: str) -> str:
    """Escape text for a double-quoted YAML string."""
    return re.sub(r"[^\w]", lambda match: f"\\U{ord(match[0]):08x}", text, flags=re.ASCII)


def oplog_archive(server: Prelude, entries: Sequence[Mapping[str, Any]]) -> list[Piece]:
    """Return an archive that holds only these oplog entries, for mongorestore to replay on `server`.

    This is how commands are run without a MongoDB shell or driver.
    """
    return [Prelude(server.header, (Collection(OPLOG, {"metadata": "", "size": 0}),)), *as_pieces(entries)]


def insert(name: CollectionName, document: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the oplog entry that inserts a document, or replaces the one with its ``_id``."""
    return {"op": "i", "ns": str(name), "o": document}


def command(database: str, **body: Any) -> Mapping[str, Any]:
    """Return the oplog entry of a command; its name is the first key."""
    return {"op": "c", "ns": f"{database}.$cmd", "o": body}


def drop(name: CollectionName) -> Mapping[str, Any]:
    """Return the oplog entry that drops a collection or a view."""
    return command(name.database, drop=name.collection)


def find_tools(context: EngineContext, place: Place) -> Algorithm:
    """Check that `place` has mongodump, and return the digest algorithm that is available there.

    Raise DependencyError if mongodump is missing.
    """
    answer = capture(context, place, ["sh", "-c", "command -v mongodump"])
    if answer.exit_status != 0:
        raise missing_tool_error("mongodump", place)
    return answer.algorithm


def missing_tool_error(program: str, place: Place) -> ProgramMissing:
    """Return the error for one of the tools that is missing."""
    hint = "install the MongoDB Database Tools there"
    return ProgramMissing(f"there is no {program} {located(place)}", hint=hint, code="mongo.no_client")
