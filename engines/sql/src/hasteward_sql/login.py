"""What to do when a server refuses the login. Pure."""

from __future__ import annotations

from hasteward import HostRef, Place


def login_hint(place: Place, *, given: bool) -> str:
    """The options for a login in `place`. `given` is whether a password was sent."""
    option = "--secret-file FILE" if isinstance(place, HostRef) else "--secret-name SECRET --secret-key KEY"
    remedy = "check the password in" if given else "give the password with"
    return f"{remedy} {option}; --db-user NAME is its user"
