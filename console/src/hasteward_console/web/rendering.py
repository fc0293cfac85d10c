"""Render pages. Everything that is put into a template is escaped."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from datetime import UTC, datetime
from http import HTTPStatus
from typing import Any
from urllib.parse import parse_qsl, urlencode

from jinja2 import Environment, PackageLoader, StrictUndefined
from starlette.requests import Request
from starlette.responses import HTMLResponse, RedirectResponse, Response

import hasteward as hw
from hasteward_console.model.figures import size_changes
from hasteward_console.model.file_restores import result_by_file
from hasteward_console.model.losses import copy_name, describe
from hasteward_console.model.overview import Cluster
from hasteward_console.sites.backup_contents import entry_name, place_of, restorable

#: control characters, those that turn the direction of text, and halves of characters
_UNPRINTABLE = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")


def _printable(value: Any) -> Any:
    """Replace control and text-direction characters in a string that a template prints."""
    if not isinstance(value, str):
        return value
    text = _UNPRINTABLE.sub("\ufffd", value)
    # a macro returns Markup, which would be escaped again as a plain `str`
    return type(value)(text) if hasattr(value, "__html__") else text


def hint_lines(hint: str) -> Iterator[tuple[str, bool]]:
    """Yield each line of a hint, with whether it is a command that can be pasted."""
    for line in hw.Hint(hint).splitlines():
        first, *others = hw.Hint(line).parts or [""]
        yield line, not others and hw.read_command(first) is not None


def legible(name: str) -> str:
    """Return a name with escapes for what cannot be seen, so that two files do not look alike."""
    text = os.fsencode(name).decode(errors="backslashreplace")
    return "".join(letter if letter.isprintable() else ascii(letter)[1:-1] for letter in text)


def span(seconds: float) -> str:
    """Format a duration, as in ``45 s``, ``12 min``, ``30 h`` or ``3 days``."""
    return hw.short_age(seconds, units=(" s", " min", " h", " days"))


def relative(time: datetime) -> str:
    """Format a time relative to now, as in ``3 h ago`` or ``in 12 min``."""
    seconds = (datetime.now(UTC) - time).total_seconds()
    return f"{span(max(0, seconds))} ago" if seconds > -1 else f"in {span(-seconds)}"


def utc(time: datetime | str, form: str = "%Y-%m-%d %H:%M UTC") -> str:
    """Format a time or an ISO timestamp in UTC, as the output of commands does."""
    if isinstance(time, str):
        time = datetime.fromisoformat(time)
    return time.astimezone(UTC).strftime(form)


def link(path: str, **query: object) -> str:
    """Return the address of a page, without the values that are empty."""
    given = {name: value for name, value in query.items() if value}
    return f"{path}?{urlencode(given, safe='/', errors='replace')}" if given else path


_TEMPLATES = Environment(
    loader=PackageLoader("hasteward_console"),
    autoescape=True,
    undefined=StrictUndefined,
    finalize=_printable,
    trim_blocks=True,
    lstrip_blocks=True,
    auto_reload=False,
)
_TEMPLATES.filters |= {"size": hw.size, "span": span, "legible": legible, "relative": relative, "utc": utc}
_TEMPLATES.globals |= {
    "link": link,
    "hint_lines": hint_lines,
    "suggestion": hw.Suggestion,
    "suggestions_in": hw.suggestions_in,
    "with_flags": hw.with_flags,
    "copy_name": copy_name,
    "describe": describe,
    "result_by_file": result_by_file,
    "entry_name": entry_name,
    "place_of": place_of,
    "restorable": restorable,
    "size_changes": size_changes,
    "version": hw.__version__,
    "now": lambda: datetime.now(UTC),
}


def page(request: Request, name: str, status: int = HTTPStatus.OK, /, **values: Any) -> Response:
    """Render the template `name` with `values`, for the user of this request."""
    template = _TEMPLATES.get_template(f"{name}.html")
    # only a user with a session cookie can log out here, not one whom a proxy has logged in
    session = any(name.startswith("hasteward") for name in request.cookies)
    values["way_back"] = getattr(request.state, "cluster", None)
    text = template.render(user=request.state.user, session=session, path=request.scope["path"], **values)
    return HTMLResponse(text, status)


def remember_cluster(request: Request, cluster: Cluster) -> Cluster:
    """Return the request's cluster, and let a refusal of the request lead back to its page."""
    request.state.cluster = cluster
    return cluster


async def form_fields(request: Request) -> dict[str, str]:
    """Return the non-empty fields of a submitted form."""
    return dict(parse_qsl((await request.body()).decode(errors="replace")))


def redirect(path: str) -> Response:
    """Send the browser on to another page."""
    return RedirectResponse(path, HTTPStatus.SEE_OTHER)
