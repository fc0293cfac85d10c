"""Runs SQL through the server's own client programs, and checks the digest of every answer.

Queries run in a read-only session: with ``-c``, or through stdin if they are several or concern one database.
Writes go through stdin too, so that no name or hash shows in a process list or an audit log. Their last
statement is the COMMIT, so a stream that is cut commits nothing.

The password is never an argument. With ``-W``, psql and pg_dump ask for it on the terminal; an exec has none,
so they read the first line of standard input.
"""

from __future__ import annotations

import contextlib
import json
import re
import shlex
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import islice
from typing import Any, Final

from hasteward import (
    Algorithm,
    Captured,
    EngineContext,
    HastewardError,
    Place,
    PodRef,
    Question,
    RunFailed,
    Unproven,
    capture,
    capture_each,
    located,
    upload,
)
from hasteward_sql.address import Address, Tls
from hasteward_sql.postgresql.facts.encoding import ANY_BYTES, decoded, encoded
from hasteward_sql.postgresql.facts.quoting import connect, conninfo, set_clause
from hasteward_sql.postgresql.names import NAME_BYTES

_LOOPBACK = "127.0.0.1"
_CONNECT_SECONDS = 10
_STATEMENT_SECONDS = 20
_IDLE_SESSION_TIMEOUT_FROM = 14
_TRANSACTION_TIMEOUT_FROM = 17
#: Settings that could stop a load, whoever has set them. The dump's content gets only these, because it must
#: be interpreted with the settings of the server, of the database and of the dump itself.
LOAD_SETTINGS: Final = (
    "role=none",
    "default_transaction_read_only=off",
    "statement_timeout=0",
    "lock_timeout=0",
    "idle_in_transaction_session_timeout=0",
    "array_nulls=on",
    "transform_null_equals=off",
)
#: Settings for our own statements; if one is given twice, the last value wins. The owner of a database can
#: set a search path or a role for everyone who connects, and our statements would then call the owner's
#: functions and operators. So both are pinned here.
SETTINGS: Final = (
    "search_path=pg_catalog",
    "standard_conforming_strings=on",
    "TimeZone=UTC",
    "DateStyle=ISO",
    "IntervalStyle=postgres",
    "default_transaction_isolation=read committed",  # a standby rejects each statement under serializable
    *LOAD_SETTINGS,
)
#: for superusers: disables event triggers, which may belong to others or block a restore
NO_TRIGGERS: Final = "session_replication_role=replica"
#: the server refuses the connection of any other role that sends these
_SUPERUSER_SETTINGS = ("lc_messages=", "session_replication_role=")
#: libpq would send a user's values after our settings, and so override them. It skips the value "default".
#: Colours would get into the messages that we parse.
_NEUTRAL_VARIABLES = ("PGTZ=default", "PGDATESTYLE=default", "PGGEQO=default", "PG_COLOR=never")
#: the password prompt of the client programs
_PROMPT = re.compile(r"Password(?: for user [^\n]*)?:(?: \n*|$)")
_SSL_MODES = {Tls.DISABLE: "disable", Tls.REQUIRE: "require", Tls.VERIFY: "verify-full"}


@dataclass(frozen=True, slots=True)
class Login:
    """How to log in to a server: where its client programs are, and as which user.

    Without `host` and `address`, the programs use their default connection. `major`, `programs`, `pooled` and
    `superuser` are filled in after connecting.
    """

    place: Place
    user: str
    #: a host that hasteward has chosen; it overrides the host of `address`
    host: str = ""
    password: str = field(default="", repr=False)
    #: the database for queries that concern no particular database
    home: str = "postgres"
    #: the server's major version
    major: int | None = None
    #: the address that the user has given
    address: Address = field(default_factory=Address)
    #: further environment variables of libpq, as ``NAME=value``; never a secret
    variables: tuple[str, ...] = ()
    #: the folder of the client programs; "" for the PATH
    programs: str = ""
    #: whether the connection goes through a pooler, which does not pass on a client's startup settings
    pooled: bool = False
    superuser: bool = True
    #: the digest that is available in `place`; set it before writing
    algorithm: Algorithm = Algorithm.SHA256

    def __str__(self) -> str:
        return self.address.seen_from(self.place)

    @property
    def feed(self) -> str:
        """The password as text for standard input; "" without one."""
        return f"{self.password}\n" if self.password else ""

    @property
    def options(self) -> list[str]:
        """The connection options of every client program."""
        password_flag = "-W" if self.password else "-w"
        options = [password_flag, "-U", self.user]
        host = self.host or self.address.host
        if host:
            options += ["-h", host]
        if self.address.port:
            options += ["-p", str(self.address.port)]
        return options

    @property
    def connection_variables(self) -> list[str]:
        """The environment for libpq as ``NAME=value``: `variables`, overridden by the TLS of `address`."""
        address = self.address
        tls = {
            "PGSSLMODE": _SSL_MODES[address.tls] if address.tls else "",
            "PGSSLROOTCERT": address.ca,
            "PGSSLCERT": address.cert,
            "PGSSLKEY": address.key or address.cert,
        }
        return [*self.variables, *(f"{name}={value}" for name, value in tls.items() if value)]

    def shell_command(self, *more: str, terminal: bool = False) -> str:
        """Return a psql command to paste into a shell. psql asks for the password if it needs one."""
        return shlex.join(self.shown_argv(*more, exec_flags=["-it"] if terminal else []))

    def shown_argv(self, *more: str, exec_flags: Sequence[str]) -> list[str]:
        """Return a psql command for the user to run, without secrets. `exec_flags` are for kubectl exec."""
        match self.place:
            case PodRef() as pod:
                prefix = ["kubectl", "exec", *exec_flags, "-n", pod.namespace, pod.name]
                if pod.container:
                    prefix += ["-c", pod.container]
                prefix.append("--")
            case host:
                prefix = list(host.shown_prefix)
        if self.connection_variables:
            prefix += ["env", *self.connection_variables]
        _password_flag, *options = self.options
        return [*prefix, "psql", *options, *more]

    @property
    def settings(self) -> tuple[str, ...]:
        """The settings that turn off the timeouts of newer PostgreSQL versions.

        They are not in `LOAD_SETTINGS`, because a server refuses a connection that sends an unknown setting.
        """
        major = self.major or _IDLE_SESSION_TIMEOUT_FROM
        if major >= _TRANSACTION_TIMEOUT_FROM:
            return ("idle_session_timeout=0", "transaction_timeout=0")
        return ("idle_session_timeout=0",) if major >= _IDLE_SESSION_TIMEOUT_FROM else ()

    def with_password(self, chunks: Iterable[bytes | memoryview]) -> Iterator[bytes | memoryview]:
        """Yield a client program's standard input: the password, if any, followed by `chunks`."""
        if self.password:
            yield self.feed.encode()
        yield from chunks


def application_name(context: EngineContext, role: str = "") -> str:
    """Return the name of this run's sessions in pg_stat_activity. `role` says what a session is for."""
    name = f"hasteward-{context.run.id}"
    if role:
        name += f"-{role}"
    return name[:NAME_BYTES]


def environment(
    context: EngineContext,
    *options: str,
    role: str = "",
    settings: Sequence[str] = SETTINGS,
    login: Login | None = None,
) -> list[str]:
    """Return the ``env ...`` prefix that makes a client program behave the same everywhere.

    `settings` and then `options` are ``name=value`` settings for the session. They are left out where they
    would fail the connection: all of them behind a pooler, and superuser settings for other users. `role` is
    no database role: it labels the session's purpose in its application name.
    """
    argv = [
        "env",
        "LC_ALL=C",
        "PGCLIENTENCODING=UTF8",
        *_NEUTRAL_VARIABLES,
        f"PGAPPNAME={application_name(context, role)}",
        f"PGCONNECT_TIMEOUT={_CONNECT_SECONDS}",
    ]
    if login:
        if login.programs:
            argv = ["sh", "-c", 'PATH=$0:$PATH exec "$@"', login.programs, *argv]
        argv += login.connection_variables
        if login.pooled:
            # the time zone is among the few settings that PgBouncer knows
            return [*argv, "PGTZ=UTC", "PGOPTIONS="]
        if not login.superuser:
            options = tuple(option for option in options if not option.startswith(_SUPERUSER_SETTINGS))
    escaped = (setting.replace(" ", r"\ ") for setting in (*settings, *options))
    return [*argv, "PGOPTIONS=" + " ".join(f"-c {setting}" for setting in escaped)]


def psql(
    context: EngineContext,
    login: Login,
    database: str,
    *options: str,
    settings: Sequence[str] = SETTINGS,
    role: str = "",
) -> list[str]:
    """Return the command for a psql that reads no start-up files and stops at the first error.

    An empty `database` means the login's home database. `options` are ``name=value`` settings in addition to
    `settings`. `role` is no database role: it labels the session's purpose in its application name.
    """
    argv = environment(context, *login.settings, *options, role=role, settings=settings, login=login)
    if login.host == _LOOPBACK:
        # Within one host, TLS protects nothing and would cost a third of a load's time.
        argv.append("PGSSLMODE=allow")
    argv += ["psql", "-X", "-A", "-t", "-q", "-v", "ON_ERROR_STOP=1", *login.options]
    argv += ["-d", utf8_conninfo(database or login.home)]
    return argv


def utf8_conninfo(database: str) -> str:
    """Return the connection string for psql. A service file would override PGCLIENTENCODING, but not this."""
    return f"{conninfo(database)} client_encoding=UTF8"


def one_line(text: str) -> str:
    """Return `text` on one line, with single spaces between its words."""
    return " ".join(text.split())


def without_prompt(error: RunFailed) -> RunFailed:
    """Return a copy of `error` without the client program's password prompt in its message."""
    copy = type(error)(_PROMPT.sub("", error.message), hint=error.hint, code=error.code)
    return copy.of_program(error.program_task, error.program_status, _PROMPT.sub("", error.program_stderr))


@contextlib.contextmanager
def _errors_without_prompt() -> Iterator[None]:
    """Remove the password prompt from the message of any RunFailed that the block raises."""
    try:
        yield
    except RunFailed as error:
        raise without_prompt(error) from error


class Query[T]:
    """A query with the function that parses its answer, so that several can run in parallel."""

    def __init__(self, question: Question, parse: Callable[[Captured], T]) -> None:
        """Keep the command `question` for later. `parse` turns its output into the query's result."""
        self.question = question
        self._parse = parse
        self.answer: Captured | HastewardError | None = None

    def map[U](self, parse: Callable[[T], U]) -> Query[U]:
        """Return a query that runs the same command and applies `parse` to this query's result."""
        parse_answer = self._parse
        return Query(self.question, lambda answer: parse(parse_answer(answer)))

    def run(self, context: EngineContext) -> T:
        """Run the query now and return its result. Raises RunFailed or Unproven."""
        question = self.question
        return self._parse(capture(context, question.place, question.argv, feed=question.feed))

    def result(self) -> T:
        """Return the result of a query that `run_each` has run. Raises RunFailed or Unproven."""
        assert self.answer is not None, "the query was not run"  # noqa: S101  a mistake of ours
        if isinstance(self.answer, HastewardError):
            raise self.answer
        return self._parse(self.answer)


def run_each(context: EngineContext, *asked: Query[Any] | None) -> None:
    """Run the given queries in parallel, skipping None. Call each query's `result` afterwards."""
    queries = [pending for pending in asked if pending]
    answers = capture_each(context, [pending.question for pending in queries])
    for pending, answer in zip(queries, answers, strict=True):
        pending.answer = answer


def ask(context: EngineContext, login: Login, sql: str, *, database: str = "", seconds: int = 0) -> Captured:
    """Run one read-only statement, and return psql's raw output. Raises RunFailed if psql fails.

    `seconds` is the statement timeout; 0 means the default.
    """
    return text_query(context, login, sql, database=database, seconds=seconds).run(context)


def text_query(
    context: EngineContext, login: Login, sql: str, *, database: str = "", seconds: int = 0
) -> Query[Captured]:
    """Return a `Query` for one read-only statement, whose result is the raw output of psql."""
    setup = _pooler_setup_sql(login, seconds)
    argv = psql(context, login, database, *_read_only_settings(seconds))
    if setup:
        argv += ["-c", setup]
    argv += ["-c", sql.strip()]
    return Query(Question(login.place, argv, login.feed), lambda answer: _require_success(login, answer))


def _read_only_settings(seconds: int) -> tuple[str, ...]:
    """Return the settings of a read-only session with a statement timeout; 0 means the default timeout."""
    return (
        f"statement_timeout={seconds or _STATEMENT_SECONDS}s",
        "jit=off",
        "default_transaction_read_only=on",
    )


def _pooler_setup_sql(login: Login, seconds: int) -> str:
    """Return the SET statements for a read-only session behind a pooler, or "" without a pooler.

    A pooler does not pass on the settings that a client sends when it connects.
    """
    if not login.pooled:
        return ""
    return _set_statements([*SETTINGS, *login.settings, *_read_only_settings(seconds)])


def _set_statements(settings: Iterable[str]) -> str:
    return "".join(f"{set_clause(setting)};\n" for setting in settings)


def read_only_session(login: Login, seconds: int) -> str:
    """Return SQL that makes a session read-only, and limits its queries to `seconds`.

    A pooler drops the settings that are sent at login, so behind a pooler the SQL sets these too.
    """
    if login.pooled:
        return _pooler_setup_sql(login, seconds)
    return _set_statements(_read_only_settings(seconds))


def _require_success(login: Login, answer: Captured) -> Captured:
    """Return `answer`, or raise RunFailed if psql exited with an error."""
    if answer.exit_status != 0:
        message = one_line(_PROMPT.sub("", answer.stderr)) or "no message"
        error = RunFailed(
            f"psql {located(login)} exited with {answer.exit_status}: {message}", code="psql.failed"
        )
        raise error.of_program("psql", answer.exit_status, message)
    return answer


def decode(document: bytes, login: Login) -> Any:
    """Parse a JSON document that psql has printed. Raises Unproven if it is not JSON."""
    try:
        return json.loads(decoded(document))
    except ValueError as error:
        raise Unproven(f"psql {located(login)} answered with something that is not JSON: {error}") from error


def query(context: EngineContext, login: Login, sql: str, *, database: str = "", seconds: int = 0) -> Any:
    """Run one read-only statement that returns one JSON document."""
    return json_query(context, login, sql, database=database, seconds=seconds).run(context)


def json_query(
    context: EngineContext, login: Login, sql: str, *, database: str = "", seconds: int = 0
) -> Query[Any]:
    """Return a `Query` for one read-only statement that returns one JSON document.

    A named `database` may hold names that are not UTF-8, which only `json_queries` handles. Without it, the
    login's home database is used. `seconds` is the statement timeout; 0 means the default.
    """
    if database:
        batch = json_queries(context, login, [(database, [sql])], seconds=seconds)
        return batch.map(lambda documents_by_database: documents_by_database[0][0])
    return text_query(context, login, sql, seconds=seconds).map(lambda answer: decode(answer.stdout, login))


def query_all(
    context: EngineContext, login: Login, statements: Sequence[str], *, database: str, seconds: int = 0
) -> list[Any]:
    """Run several read-only statements in one session, and return the JSON document of each.

    The statements share one exec into the pod, because the exec takes longer than a short query.
    """
    return json_queries(context, login, [(database, statements)], seconds=seconds).run(context)[0]


def json_queries(
    context: EngineContext, login: Login, asked: Sequence[tuple[str, Sequence[str]]], *, seconds: int = 0
) -> Query[list[list[Any]]]:
    r"""Return a `Query` that runs read-only statements in several databases with a single psql.

    `asked` pairs each database with its statements. The result has a list of JSON documents per database. The
    script repeats the password, because ``psql -W`` asks for it at each ``\connect``.
    """
    script = ""
    for database, statements in asked:
        if script:
            script += f"{connect(database)}\n{login.feed}"
        script += _pooler_setup_sql(login, seconds)
        script += ANY_BYTES + "".join(f"{sql.strip()};\n" for sql in statements)
    total = sum(len(statements) for _, statements in asked)
    argv = [*psql(context, login, asked[0][0], *_read_only_settings(seconds)), "-0"]

    def parse(answer: Captured) -> list[list[Any]]:
        documents = iter(_parse_documents(login, _require_success(login, answer), total))
        return [list(islice(documents, len(statements))) for _, statements in asked]

    return Query(Question(login.place, argv, login.feed + script), parse)


def query_each(context: EngineContext, login: Login, sql: str, databases: Sequence[str]) -> list[Any]:
    """Run a read-only statement in each of `databases`, and return one JSON document per database."""
    asked = [(name, (sql,)) for name in databases]
    if not asked:
        return []
    return [document for (document,) in json_queries(context, login, asked).run(context)]


def _parse_documents(login: Login, answer: Captured, count: int) -> list[Any]:
    """Parse the NUL-separated JSON documents of ``psql -0``. Raises Unproven unless there are `count`."""
    documents = answer.stdout.rstrip(b"\0").split(b"\0")
    if len(documents) != count:
        raise Unproven(f"psql {located(login)} answered {len(documents)} of {count} queries")
    return [decode(document, login) for document in documents]


def feed_script(context: EngineContext, login: Login, argv: list[str], script: str, *, what: str) -> str:
    """Run a program with the password and then `script` on stdin, and return the end of its output."""
    stdin = login.with_password([encoded(script)])
    with _errors_without_prompt():
        result = upload(context, login.place, argv, stdin, what=what, algorithm=login.algorithm, short=True)
    return result.said


def feed_section(
    context: EngineContext,
    login: Login,
    argv: list[str],
    chunks: Iterable[bytes | memoryview],
    *,
    what: str,
    known: str = "",
    short: bool = False,
    later_logins: Sequence[Login] = (),
) -> str:
    """Run a program with `chunks` on stdin, and return the end of its output.

    The password is passed on a separate file descriptor, followed by those of the `later_logins` to which
    `chunks` connect. `known` is the digest of `chunks`, if known. `short` says that they fit into memory,
    which makes the upload start sooner.
    """
    with _errors_without_prompt():
        result = upload(
            context,
            login.place,
            argv,
            chunks,
            what=what,
            algorithm=login.algorithm,
            feed="".join(each.feed for each in (login, *later_logins)),
            known=known,
            with_digest=False,
            short=short,
        )
    return result.said


def run_script(
    context: EngineContext,
    login: Login,
    script: str,
    *,
    what: str,
    database: str = "",
    options: tuple[str, ...] = (),
    settings: Sequence[str] = SETTINGS,
) -> str:
    """Run a script that changes something, and return the end of psql's output.

    `settings` and `options` are ``name=value`` settings of the session. Raises RunFailed with `what` and the
    server's message, which VERBOSITY makes include the SQLSTATE.
    """
    argv = [*psql(context, login, database, *options, settings=settings), "-v", "VERBOSITY=verbose"]
    return feed_script(context, login, argv, script, what=what)
