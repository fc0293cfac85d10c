"""The credentials of all requests to one API server, and their renewal after a 401."""

from __future__ import annotations

import threading
from collections.abc import Callable

from hasteward.domain.errors import DependencyError
from hasteward.ports.kubernetes import ApiUnauthorized
from hasteward_kubernetes.api.api_errors import clip


class Credentials:
    """Gives requests their Authorization header. Several threads may use it."""

    def __init__(self, header: Callable[[], str] = str, *, expire: Callable[[], None] | None = None) -> None:
        """`header` is called before every request; it returns "" if a client certificate is all there is.

        After a call of `expire`, it must fetch new credentials. Without `expire`, they cannot be renewed.
        """
        self.header = header
        self._expire = expire
        #: held during a renewal, in which a credential plugin may replace the client certificate and its key
        self.lock = threading.RLock()
        self._renewals = 0

    def authorized[T](self, send: Callable[[str], T]) -> T:
        """Call `send` with the header. If it raises ApiUnauthorized, renew the credentials and call it again.

        That is safe for a write too, because the server has done nothing before a 401.
        """
        with self.lock:
            header = self._valid_header()
            renewals = self._renewals
        try:
            return send(header)
        except ApiUnauthorized:
            if self._expire is None:
                raise
        with self.lock:
            # Of the threads that were refused with the same credentials, only the first renews them.
            if renewals == self._renewals:
                self._renewals += 1
                self._expire()
            header = self._valid_header()
        try:
            return send(header)
        except ApiUnauthorized as error:
            raise ApiUnauthorized(
                f"{error.message}, although they were just renewed",
                hint="log in again, or check the user of this kubeconfig context",
            ) from None

    def _valid_header(self) -> str:
        """Return the header. An invalid one is refused here, because the library's error would quote it."""
        try:
            value = self.header().strip()
        except DependencyError:
            raise
        except Exception as error:  # the library's token refresh raises all kinds of errors
            raise ApiUnauthorized(
                f"the credentials could not be refreshed: {clip(str(error))}", hint="log in again"
            ) from error
        if not (value.isascii() and value.isprintable()):
            raise ApiUnauthorized(
                "the credentials contain a line break or another invalid character",
                hint="check the user of this kubeconfig context, and its token file",
            )
        return value
