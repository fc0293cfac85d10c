"""The text of a first configuration file."""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from hasteward.config.file import TABLES
from hasteward.domain.errors import InvalidInput
from hasteward.domain.hosts.container import LABEL_PREFIX
from hasteward.domain.option import Value
from hasteward.ports.request import ClusterRequest
from hasteward_hosts.jobs.settings import LOGS_SCHEDULE

if TYPE_CHECKING:
    from hasteward_hosts.first_config.log_job import LogOffer

#: a parsed file, or one of its tables; None stands for a value that was not saved
Document = dict[str, Any]

#: never commented out: the table would then inherit the top-level value, or point to this machine
_LOCATION_KEYS = ("via", "backups_path")
_LONGEST_NAME = 58  # of the 63 characters, the rest is for a number
_CONTAINERS = f"""
# Containers with the label {LABEL_PREFIX}policy are backed up too; `hasteward get containers` lists them."""
_MAIL = """
# Where to send failure notifications; test them with `hasteward notify test`. With a login and TLS:
# notify = ["mailtos://USER:PASSWORD@smtp.example.org?from=hasteward@example.org&to=admin@example.org"]"""
_SCHEDULE = """
# Minute, hour, day, month and weekday, as for cron. The jobs run in this order.
default_schedule = "30 4 * * *"

[jobs.backup]"""
_LOGS = f"""
# Saves the new part of the servers' logs, so that a lost server costs minutes of writes. Each run can add a
# snapshot, so prune daily.
[jobs.logs]
command = "backup"
method = "logs"
schedule = "{LOGS_SCHEDULE}"
# Once a copy job takes the backups off site, the logs go there as well.
follow_copies = true"""
_VERIFY = """
# Restore test: loads each backup into a scratch server below TMPDIR, and compares the data.
[jobs.verify]"""
_REPLAY = """\
# Then it replays the saved logs, which needs room for the data and three times the logs.
replay_logs = true"""
_PRUNE = """
[jobs.prune]
keep_daily = 14
keep_weekly = 8
keep_monthly = 12"""
_NO_PRUNE = """
# No job prunes, because these credentials may not remove files. Run `hasteward prune` every week on another
# machine, with the administrator's credentials: it removes old backups, and extends object locks."""
_CHECK = """
# Reads a part of the repository each night, and all of it within a month.
[jobs.check]"""


def table_name(wanted: str, taken: Collection[str]) -> str:
    """Return a valid cluster name that resembles `wanted`, with ``-2``, ``-3``, ... if it is taken."""
    slug = re.sub("[^a-z0-9]+", "-", wanted.lower())
    base = slug[-_LONGEST_NAME:].strip("-") or "data"
    name = base
    number = 1
    while name in taken:
        number += 1
        name = f"{base}-{number}"
    return name


def text_of(
    values: Mapping[str, Value],
    mail: str,
    clusters: Sequence[tuple[ClusterRequest, str]],
    containers: str = "",
    *,
    append_only: bool = False,
    logs: Sequence[LogOffer] = (),
    spare: Sequence[tuple[ClusterRequest, str]] = (),
) -> str:
    """Return a first configuration file: the repository's `values`, default jobs, and the clusters.

    Each cluster comes with the comment for its table. `mail` is the URL to notify, and `containers` a program
    such as docker; both may be "". An `append_only` repository gets no prune job. The log job covers the
    clusters in `logs` that have no problem. The tables of the `spare` clusters are commented out.
    """
    lines = ["# Keep a copy of the password elsewhere: without it, no backup can be read."]
    lines += assignments(values)
    if containers:
        lines.append(_CONTAINERS)
        lines += assignments({"containers": containers})
    lines.append(_MAIL)
    if mail:
        lines += assignments({"notify": (mail,)})
    lines.append(_SCHEDULE)
    if logged := tuple(offer.name for offer in logs if not offer.problem):
        lines.append(_LOGS)
        if any(offer.problem or not offer.by_default for offer in logs):
            lines += assignments({"clusters": logged})
    lines += [_VERIFY, _REPLAY] if logged else [_VERIFY]
    lines += [_NO_PRUNE if append_only else _PRUNE, _CHECK]
    for request, comment in spare:
        lines += ["", _comment(f"{comment}; uncomment this section to back it up")]
        lines += (f"# {line}" for line in _cluster_table(request))
    for request, comment in clusters:
        lines += ["", _comment(comment), *_cluster_table(request)]
    return "\n".join(lines) + "\n"


def _comment(text: str) -> str:
    return "# " + "".join(character if character.isprintable() else "?" for character in text)


def _cluster_table(request: ClusterRequest) -> list[str]:
    cluster = request.cluster
    via = shlex.join(request.via.prefix if request.via else ())
    # the namespace is written down, so that a new name of the host does not begin a new series
    table = {"engine": cluster.engine, "namespace": cluster.namespace, "via": via, **request.options}
    return [f"[clusters.{cluster.name}]", *assignments(table)]


def sections(document: Document) -> Iterator[tuple[str, Document]]:
    """Yield the top level of a file with the heading "", then each table with one like ``[clusters.db]``."""
    yield "", document
    for kind in TABLES:
        for name, table in document.get(kind, {}).items():
            key = name if re.fullmatch("[A-Za-z0-9_-]+", name) else toml_value(name)
            yield f"[{kind}.{key}]", table


def toml_of(document: Document, shown: Callable[[str, Value], Value]) -> str:
    """Return a configuration as TOML. `shown(key, value)` returns the value to write, and may mask it.

    None is a value that the backup has withheld as a possible secret. It gets a placeholder that is commented
    out, except for `via` and `backups_path`: without these, the table would lead to another place.
    """
    lines = []
    for heading, values in sections(document):
        if heading:
            lines += ["", heading]
        for key, value in values.items():
            if value is None:
                placeholder = f'{key} = "/not/saved"   # it may hold a secret'
                lines.append(placeholder if key in _LOCATION_KEYS else f"# {placeholder}")
            elif heading or key not in TABLES:
                lines += assignments({key: shown(key, value)})
    return "\n".join(lines) + "\n"


def toml_value(value: Value) -> str:
    """Return a value as TOML on one line, such as ``["a", "b"]``. Raise InvalidInput if it contains None."""
    import tomlkit  # late, because ``get status`` imports this module too

    try:
        # only as an array's element is every value written inline
        array = tomlkit.array()
        array.append(value)
    except TypeError:
        raise InvalidInput(
            "a saved value contains null, which TOML cannot hold", code="setting.invalid"
        ) from None
    text = array.as_string().removeprefix("[").removesuffix("]")
    return re.sub(r"\\.", _portable_escape, text)


def _portable_escape(escape: re.Match[str]) -> str:
    r"""Replace tomlkit's ``\e``, which is TOML 1.1 and would make the file unreadable for `tomllib`."""
    return r"\u001b" if escape[0] == r"\e" else escape[0]


def assignments(values: Mapping[str, Value]) -> Iterator[str]:
    """Yield a TOML line ``key = value`` for each value. Raise InvalidInput if one is not UTF-8."""
    for key, value in values.items():
        text = toml_value(value)
        if re.search("[\ud800-\udfff]", text):
            raise InvalidInput(
                f"{key} {value!a} is not UTF-8, so TOML cannot hold it", code="setting.invalid"
            )
        yield f"{key} = {text}"
