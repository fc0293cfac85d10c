"""What to do when a server cannot be reached, or refuses the login. Pure."""

from __future__ import annotations

import re
import shlex

from hasteward import HostRef, Place, located

#: in the words of libpq, of the MariaDB and MySQL clients, and of MongoDB's tools
_NO_LOGIN = re.compile(
    r"ERROR (?:1045|1698) |[Aa]uthentication ?[Ff]ailed|no password supplied|requires authentication"
)
#: the server compares the account of the operating system, and no password helps
_OTHER_ACCOUNT = re.compile(r'Peer authentication failed for user "(\w[\w.-]*)"')
_NO_CERTIFICATE = re.compile(
    r"client certificate|certificate (?:required|authentication)|private key|alert unknown ca|bad certificate"
)
_TLS_DEMANDED = re.compile(r"ERROR 3159 |no encryption")
_TLS_NOT_OFFERED = re.compile(r"support SSL|SSL is required,? but the server")
_UNTRUSTED = re.compile(r"ERROR 2026 |certificate|x509|can't load CA")
_NO_SERVER = re.compile(
    r"ERROR 200[235] |translate host name|[Cc]onnection refused|timeout expired|Is the server running"
    r"|server selection"
)
#: this user may not open the socket, whether a server is behind it or not; MariaDB and MySQL print the errno
_NO_ACCESS = re.compile(r"[Pp]ermission denied|ERROR 200[23] .*\(13\b")


def is_no_server(said: str) -> bool:
    """Return whether a client program's error output says that no server has answered it."""
    has_answered = _NO_LOGIN.search(said) or _UNTRUSTED.search(said) or _TLS_DEMANDED.search(said)
    return bool(_NO_SERVER.search(said)) and not (has_answered or _NO_ACCESS.search(said))


def login_hint(place: Place, *, given: bool) -> str:
    """Return a hint that names the password options for `place`. `given` is whether a password was sent."""
    if isinstance(place, HostRef) and any("***" in word for word in place.prefix):
        return "printed commands hide the password in --via; replace *** by it"
    option = "--secret-file FILE" if isinstance(place, HostRef) else "--secret-name SECRET --secret-key KEY"
    remedy = "check the password in" if given else "give the password with"
    return f"{remedy} {option}; --db-user NAME is its user"


def _account_hint(user: str, place: Place) -> str:
    """Return the hint for failed peer authentication: run as that system user, or use TCP with a password."""
    by_password = f"add --db-host 127.0.0.1 and {login_hint(place, given=False)}"
    if not isinstance(place, HostRef):
        return by_password
    via = shlex.quote(shlex.join([*place.shown_prefix, "runuser", "-u", user, "--"]))
    return (
        f"the socket admits only the system account {user}: give --via {via} (without root: sudo -u {user});"
        f" or {by_password}"
    )


def connection_hint(said: str, place: Place, *, given: bool) -> str:
    """Return which options to check after a client program's error output, `said`.

    Return "" if the error is not about the connection. `given` is whether a password was sent.
    """
    if _NO_CERTIFICATE.search(said):
        return (
            f"check --db-cert and --db-key (files {located(place)}; the key has mode 600 and no passphrase)"
        )
    if account := _OTHER_ACCOUNT.search(said):
        return _account_hint(account[1], place)
    if _NO_LOGIN.search(said):
        return login_hint(place, given=given)
    if _TLS_NOT_OFFERED.search(said):
        return "the server offers no TLS: turn it on there, or connect unencrypted with --db-tls disable"
    if _TLS_DEMANDED.search(said):
        return f"give --db-tls require; if the server refuses that too, let it accept this login from {place}"
    if _UNTRUSTED.search(said):
        return (
            f"give the server's CA with --db-ca (a file {located(place)}); the certificate must name"
            " --db-host; or, in place of --db-ca, encrypt without checking the server: --db-tls require"
        )
    if _NO_SERVER.search(said):
        return f"check --db-host and --db-port, and that the server accepts connections from {place}"
    return ""
