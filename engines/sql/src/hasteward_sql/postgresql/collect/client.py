"""Runs SQL through the server's own client programs; every answer is a proven capture.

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
from typing import Any, Final, Generic, TypeVar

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
    upload,
)
from hasteward_sql.address import Address, Tls
from hasteward_sql.postgresql.facts.encoding import ANY_BYTES, decoded, encoded
from hasteward_sql.postgresql.facts.quoting import connect, conninfo, set_clause

T = TypeVar("T")
U = TypeVar("U")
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
    *LOAD_SETTINGS,
)
#: for superusers: disables event triggers, which may belong to others or block a restore
NO_TRIGGERS: Final = "session_replication_role=replica"
#: the server refuses the connection of any other role that sends these
_OF_SUPERUSERS = ("lc_messages=", "session_replication_role=")
#: the password prompt of the client programs
_PROMPT = re.compile(r"Password(?: for user [^\n]*)?:(?: \n*|$)")
_SSL_MODES = {Tls.DISABLE: "disable", Tls.REQUIRE: "require", Tls.VERIFY: "verify-full"}


@dataclass(frozen=True, slots=True)
class Login:
    """How to log in to a server: where its client programs are, and as which user.

    `address` is the one that the user has given, and `host` one of ours that replaces its host; without them
    the programs use their default connection. `home` is the database for queries that concern no other.
    `variables` are more of libpq's, as ``NAME=value``, and never a secret.

    Known once connected: `major`, the server's version; `programs`, their folder if they are not those on the
    PATH; whether the user is a `superuser`; and whether the connection is `pooled`. A pooler passes on no
    settings when a client connects. `algorithm` is the digest that `place` offers; set it before writing.
    """

    place: Place
    user: str
    host: str = ""
    password: str = field(default="", repr=False)
    home: str = "postgres"
    major: int | None = None
    address: Address = field(default_factory=Address)
    variables: tuple[str, ...] = ()
    programs: str = ""
    pooled: bool = False
    superuser: bool = True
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
        host, port = self.host or self.address.host, self.address.port
        where = [*(["-h", host] if host else []), *(["-p", str(port)] if port else [])]
        return ["-W" if self.password else "-w", "-U", self.user, *where]

    @property
    def connection_variables(self) -> list[str]:
        """`variables`, overridden by those for the TLS of `address`."""
        address = self.address
        given = {
            "PGSSLMODE": _SSL_MODES[address.tls] if address.tls else "",
            "PGSSLROOTCERT": address.ca,
            "PGSSLCERT": address.cert,
            "PGSSLKEY": address.key or address.cert,
        }
        return [*self.variables, *(f"{name}={value}" for name, value in given.items() if value)]

    def shell_command(self, *more: str, terminal: bool = False) -> str:
        """A psql command to paste into a shell; psql asks for the password if it needs one."""
        return shlex.join(self.shown_argv(*more, exec_flags=["-it"] if terminal else []))

    def shown_argv(self, *more: str, exec_flags: Sequence[str]) -> list[str]:
        """The words of a psql command for the user, without secrets. `exec_flags` are for kubectl exec."""
        match self.place:
            case PodRef() as pod:
                way = ["kubectl", "exec", *exec_flags, "-n", pod.namespace, pod.name]
                way += [*(["-c", pod.container] if pod.container else []), "--"]
            case host:
                way = list(host.shown_prefix)
        variables = ["env", *self.connection_variables] if self.connection_variables else []
        return [*way, *variables, "psql", *self.options[1:], *more]

    @property
    def settings(self) -> tuple[str, ...]:
        """Like `LOAD_SETTINGS`, but those for which an older server would refuse the connection."""
        major = self.major or _IDLE_SESSION_TIMEOUT_FROM
        if major >= _TRANSACTION_TIMEOUT_FROM:
            return ("idle_session_timeout=0", "transaction_timeout=0")
        return ("idle_session_timeout=0",) if major >= _IDLE_SESSION_TIMEOUT_FROM else ()

    def with_password(self, chunks: Iterable[bytes | memoryview]) -> Iterator[bytes | memoryview]:
        """The password, if any, followed by `chunks`: what a program reads from standard input."""
        if self.password:
            yield self.feed.encode()
        yield from chunks


def application_name(context: EngineContext, role: str = "") -> str:
    """The application name of our sessions in pg_stat_activity (at most 63 bytes)."""
    return f"hasteward-{context.run.id}{'-' + role if role else ''}"[:63]


def environment(
    context: EngineContext,
    *options: str,
    role: str = "",
    settings: Sequence[str] = SETTINGS,
    login: Login | None = None,
) -> list[str]:
    """``env`` with the variables that make a client program behave the same everywhere, and with those of
    `login`.
    """
    argv = [
        "env",
        "LC_ALL=C",
        "PGCLIENTENCODING=UTF8",
        f"PGAPPNAME={application_name(context, role)}",
        f"PGCONNECT_TIMEOUT={_CONNECT_SECONDS}",
    ]
    if login:
        path = ["sh", "-c", 'PATH=$0:$PATH exec "$@"', login.programs] if login.programs else []
        argv = [*path, *argv, *login.connection_variables]
        if login.pooled:
            # the time zone is among the few settings that PgBouncer knows
            return [*argv, "PGTZ=UTC", "PGOPTIONS="]
        if not login.superuser:
            options = tuple(one for one in options if not one.startswith(_OF_SUPERUSERS))
    return [*argv, "PGOPTIONS=" + " ".join(f"-c {setting}" for setting in (*settings, *options))]


def psql(
    context: EngineContext,
    login: Login,
    database: str,
    *options: str,
    settings: Sequence[str] = SETTINGS,
    role: str = "",
) -> list[str]:
    """``psql`` without start-up files, stopping at the first error."""
    # within one host TLS protects nothing and would cost a third of a load
    plain = ["PGSSLMODE=allow"] if login.host == _LOOPBACK else []
    return [
        *environment(context, *login.settings, *options, role=role, settings=settings, login=login),
        *plain,
        *("psql", "-X", "-A", "-t", "-q", "-v", "ON_ERROR_STOP=1", *login.options),
        *("-d", conninfo(database or login.home)),
    ]


def one_line(text: str) -> str:
    """An error text without its line breaks."""
    return " ".join(text.split())


def without_prompt(error: RunFailed) -> RunFailed:
    """The failure of a program, without the password prompt in its message."""
    return type(error)(_PROMPT.sub("", error.message), hint=error.hint, code=error.code)


@contextlib.contextmanager
def _without_prompt() -> Iterator[None]:
    try:
        yield
    except RunFailed as error:
        raise without_prompt(error) from error


class Query(Generic[T]):
    """A query with the function that parses its answer, so that several can run in parallel."""

    def __init__(self, question: Question, parse: Callable[[Captured], T]) -> None:
        self.question = question
        self._parse = parse
        self.answer: Captured | HastewardError | None = None

    def map(self, parse: Callable[[T], U]) -> Query[U]:
        """The same query, with `parse` applied to its result."""
        own = self._parse
        return Query(self.question, lambda answer: parse(own(answer)))

    def run(self, context: EngineContext) -> T:
        """Run it now and return the result. Raises RunFailed or Unproven."""
        one = self.question
        return self._parse(capture(context, one.place, one.argv, feed=one.feed))

    def result(self) -> T:
        """The result, after `run_each`. Raises as `run` does."""
        assert self.answer is not None, "the query was not run"  # noqa: S101  a mistake of ours
        if isinstance(self.answer, HastewardError):
            raise self.answer
        return self._parse(self.answer)


def run_each(context: EngineContext, *asked: Query[Any] | None) -> None:
    """Run the given queries in parallel; read their `result` afterwards."""
    there = [one for one in asked if one]
    for one, answer in zip(there, capture_each(context, [one.question for one in there]), strict=True):
        one.answer = answer


def ask(context: EngineContext, login: Login, sql: str, *, database: str = "", seconds: int = 0) -> Captured:
    """Run one read-only statement. Raises RunFailed if psql fails."""
    return text_query(context, login, sql, database=database, seconds=seconds).run(context)


def text_query(
    context: EngineContext, login: Login, sql: str, *, database: str = "", seconds: int = 0
) -> Query[Captured]:
    """Like `ask`, but returns a `Query` that can run in parallel with others."""
    first = _set_in_session(login, seconds)
    argv = [*psql(context, login, database, *_read_only(seconds)), *(["-c", first] if first else [])]
    argv += ["-c", sql.strip()]
    return Query(Question(login.place, argv, login.feed), lambda answer: _checked(login, answer))


def _read_only(seconds: int) -> tuple[str, ...]:
    return (
        f"statement_timeout={seconds or _STATEMENT_SECONDS}s",
        "jit=off",
        "default_transaction_read_only=on",
    )


def _set_in_session(login: Login, seconds: int) -> str:
    """Behind a pooler, statements take the place of the settings of a read-only connection."""
    settings = (*SETTINGS, *login.settings, *_read_only(seconds)) if login.pooled else ()
    return "".join(f"{set_clause(one)};\n" for one in settings)


def read_only_session(login: Login, seconds: int) -> str:
    """Statements that make a session with our usual settings read-only, and limit each query to `seconds`."""
    return _set_in_session(login, seconds) or "".join(f"{set_clause(one)};\n" for one in _read_only(seconds))


def _checked(login: Login, answer: Captured) -> Captured:
    if answer.exit_status != 0:
        message = one_line(_PROMPT.sub("", answer.stderr)) or "no message"
        raise RunFailed(f"psql in {login} exited with {answer.exit_status}: {message}", code="psql.failed")
    return answer


def decode(document: bytes, login: Login) -> Any:
    """A JSON document that psql has printed."""
    try:
        return json.loads(decoded(document))
    except ValueError as error:
        raise Unproven(f"psql in {login} answered with something that is not JSON: {error}") from error


def query(context: EngineContext, login: Login, sql: str, *, database: str = "", seconds: int = 0) -> Any:
    """Run one read-only statement that returns one JSON document."""
    return json_query(context, login, sql, database=database, seconds=seconds).run(context)


def json_query(
    context: EngineContext, login: Login, sql: str, *, database: str = "", seconds: int = 0
) -> Query[Any]:
    """Like `query`, but returns a `Query` that can run in parallel with others."""
    if database:
        return json_queries(context, login, [(database, [sql])], seconds=seconds).map(
            lambda found: found[0][0]
        )
    return text_query(context, login, sql, seconds=seconds).map(lambda answer: decode(answer.stdout, login))


def query_all(
    context: EngineContext, login: Login, statements: Sequence[str], *, database: str, seconds: int = 0
) -> list[Any]:
    """Run several such statements in one session and return their documents in order.

    For short queries most of the time is the exec into the pod, so they share one.
    """
    return json_queries(context, login, [(database, statements)], seconds=seconds).run(context)[0]


def json_queries(
    context: EngineContext, login: Login, asked: Sequence[tuple[str, Sequence[str]]], *, seconds: int = 0
) -> Query[list[list[Any]]]:
    r"""The same for several databases, one after the other; returns the documents per database.

    With ``-W`` psql asks for the password at each ``\connect``.
    """
    script = ""
    for database, statements in asked:
        if script:
            script += f"{connect(database)}\n{login.feed}"
        script += _set_in_session(login, seconds)
        script += ANY_BYTES + "".join(f"{sql.strip()};\n" for sql in statements)
    total = sum(len(statements) for _, statements in asked)
    argv = [*psql(context, login, asked[0][0], *_read_only(seconds)), "-0"]

    def parse(answer: Captured) -> list[list[Any]]:
        found = iter(_documents(login, _checked(login, answer), total))
        return [[next(found) for _ in statements] for _, statements in asked]

    return Query(Question(login.place, argv, login.feed + script), parse)


def query_each(context: EngineContext, login: Login, sql: str, databases: Sequence[str]) -> list[Any]:
    """Run one such statement in each of `databases`."""
    asked = [(name, (sql,)) for name in databases]
    if not asked:
        return []
    return [document for (document,) in json_queries(context, login, asked).run(context)]


def _documents(login: Login, answer: Captured, count: int) -> list[Any]:
    documents = answer.stdout.rstrip(b"\0").split(b"\0")
    if len(documents) != count:
        raise Unproven(f"psql in {login} answered {len(documents)} of {count} queries")
    return [decode(document, login) for document in documents]


def feed_script(context: EngineContext, login: Login, argv: list[str], script: str, *, what: str) -> str:
    """Run a program with a script on standard input, after the password. Returns the last that it printed."""
    given = login.with_password([encoded(script)])
    with _without_prompt():
        return upload(
            context, login.place, argv, given, what=what, algorithm=login.algorithm, short=True
        ).said


def feed_section(
    context: EngineContext,
    login: Login,
    argv: list[str],
    chunks: Iterable[bytes | memoryview],
    *,
    what: str,
    known: str = "",
    short: bool = False,
) -> str:
    """Run a program with `chunks` on standard input; the password is on a file descriptor of its own. `known`
    and `short` are as in `upload`.
    """
    asked, algorithm = (context, login.place, argv, chunks), login.algorithm
    with _without_prompt():
        return upload(*asked, what=what, algorithm=algorithm, feed=login.feed, known=known, short=short).said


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
    """Run a script that changes something. Raises RunFailed with the server's message."""
    argv = [*psql(context, login, database, *options, settings=settings), "-v", "VERBOSITY=verbose"]
    return feed_script(context, login, argv, script, what=what)
