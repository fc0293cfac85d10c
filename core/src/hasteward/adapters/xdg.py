"""The user's folders, by the XDG Base Directory Specification.

platformdirs reads only this process's environment, not the one that is prepared for restic. Without HOME it
takes a folder from /etc/passwd, where we keep nothing. It would also add 4 ms to every command.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

#: the default of each ``XDG_<kind>_HOME``
BELOW_HOME = {"CONFIG": ".config", "CACHE": ".cache", "DATA": ".local/share", "STATE": ".local/state"}


def xdg_path(environment: Mapping[str, str], kind: str, name: str) -> Path | None:
    """Return the path `name` below ``XDG_<kind>_HOME``, or below that variable's default in ``$HOME``.

    Returns None if neither variable is set, as in a scratch image.
    """
    if base := environment.get(f"XDG_{kind}_HOME"):
        return Path(base, name)
    home = environment.get("HOME")
    return Path(home, BELOW_HOME[kind], name) if home else None
