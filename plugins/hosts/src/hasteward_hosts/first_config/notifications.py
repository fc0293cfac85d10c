"""Set `notify`: at a terminal during a recovery, or afterwards in an existing configuration file."""

from __future__ import annotations

import os
import re
import stat
import tomllib
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, unquote

from hasteward.adapters.files import atomic_file
from hasteward.domain.errors import InvalidInput, RunFailed
from hasteward.domain.suggestion import Hint, Placeholder, Suggestion
from hasteward_monitoring.notifications import scheme

if TYPE_CHECKING:
    from hasteward.cli.render.console import Console

HOST = r"[A-Za-z0-9][A-Za-z0-9.-]*"
#: a URL that `mail_url` has made
_OWN_URL = re.compile(r"mailto://[^/@]+/\?from=hasteward@[^&]+&to=[^&]+")
_QUESTION = "Notify whom if a backup fails? Type an email address or an Apprise URL, or Enter for nobody: "
HOW_TO_NOTIFY = Hint(
    "to get an email when a job fails: ", Suggestion("config init", mail_to=Placeholder("ADDRESS"))
)


def mail_url(address: str, server: str) -> str:
    """Return the URL that sends mail to `address` through `server`; "" if that is not one address."""
    parts = re.fullmatch(rf"[\w.+=-]+@({HOST})", address, re.ASCII)
    # without the slash, the port and what follows would be hidden as a password in our output
    return f"mailto://{server}/?from=hasteward@{parts[1]}&to={quote(address, safe='@')}" if parts else ""


def ask_for_url(console: Console, server: str) -> str:
    """Ask whom to notify until the answer is valid. Return the URL, or "" for nobody."""
    while answer := console.ask(_QUESTION):
        if url := answer if scheme(answer) else mail_url(answer, server):
            return url
        console.note(["That is neither one email address nor a URL."])
    return ""


def urls_in(content: bytes) -> list[str]:
    """Return the `notify` URLs of a configuration file. A broken file has none."""
    with suppress(ValueError):
        document = tomllib.loads(content.decode())
        urls = document.get(_key_in(document), [])
        if isinstance(urls, str | list):
            return [urls] if isinstance(urls, str) else [url for url in urls if isinstance(url, str)]
    return []


def with_mail(text: str, url: str) -> str:
    """Return a configuration file with `url` in `notify`, and with all its comments and its layout.

    The URL takes the place of an earlier one from ``--mail-to``. Those that the user has written stay.
    """
    import tomlkit  # late, because ``get status`` imports this module too

    document = tomlkit.parse(text)
    key = _key_in(document)
    urls = document.get(key)
    if not isinstance(urls, list):
        document[key] = [urls] if urls else []
        urls = document[key]
    for index in reversed(range(len(urls))):
        if _OWN_URL.fullmatch(urls[index]):
            del urls[index]
    urls.append(url)
    return with_line_ends(tomlkit.dumps(document), text)


def with_line_ends(changed: str, text: str) -> str:
    """Return the `changed` file with the line ends of its former `text`. tomlkit ends new lines with LF."""
    return re.sub(r"(?<!\r)\n", "\r\n", changed) if text.count("\n") == text.count("\r\n") > 0 else changed


def replaced_addresses(text: str, url: str) -> list[str]:
    """Return the addresses in a configuration file that get no mail once `with_mail` has put in `url`."""
    own = (old for old in urls_in(text.encode()) if _OWN_URL.fullmatch(old))
    return [address for address in map(_recipient, own) if address != _recipient(url)]


def _recipient(url: str) -> str:
    return unquote(url.rpartition("&to=")[2])


def _key_in(document: Mapping[str, Any]) -> str:
    return next((key for key in document if key.lower() == "notify"), "notify")


def rewrite(file: Path, text: str) -> None:
    """Replace a file's text atomically. It keeps its owner and its links, but others may not read it."""
    target = Path(os.path.realpath(file))
    if not (os.access(target, os.W_OK) and os.access(target.parent, os.W_OK)):
        is_own = target.stat().st_uid == os.geteuid()
        raise InvalidInput(
            f"{file} cannot be changed by this user",
            # With sudo, the command would find root's file instead.
            hint=f"make {target} and its folder writable" if is_own else "run the command with sudo",
            code="output.directory",
        )
    try:
        with atomic_file(target, like=target) as stream:
            # `notify` counts as a secret
            os.fchmod(stream.fileno(), stat.S_IMODE(target.stat().st_mode) & ~stat.S_IRWXO)
            stream.write(text.encode())
    except OSError as error:
        raise RunFailed(f"{file} cannot be written: {error.strerror}", code="output.failed") from error
