"""The TLS settings for connections to the API server."""

from __future__ import annotations

import ssl
from typing import TYPE_CHECKING

from hasteward.domain.errors import InvalidInput

if TYPE_CHECKING:
    from kubernetes.client import Configuration


def client_context(configuration: Configuration) -> ssl.SSLContext:
    """Build the TLS context for connections to the API server.

    Python rejects certificates that all other clients accept, for example of cluster authorities without
    a key identifier; this check is disabled. The authority may be an intermediate one.
    """
    authority = configuration.ssl_ca_cert or None
    being_loaded = f"the certificate authority {authority}" if authority else "the certificate authority"
    try:
        context = ssl.create_default_context(cafile=authority)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        if not configuration.verify_ssl:
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
        if configuration.cert_file:
            being_loaded = "the client certificate, with its key,"
            # with a password, an encrypted key is an error instead of a prompt on the terminal
            key = configuration.key_file or None
            context.load_cert_chain(configuration.cert_file, key, password="-")  # noqa: S106 - none
    except OSError as error:
        why = getattr(error, "reason", None) or error.strerror or "it is not PEM"
        raise InvalidInput(f"{being_loaded} cannot be used: {why}", code="kubeconfig.broken") from None
    return context
