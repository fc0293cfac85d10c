"""Check the settings, listen, and serve until a signal comes."""

from __future__ import annotations

import asyncio
import contextlib
import getpass
import os
import re
import secrets
import signal
import socket
import sys
from collections.abc import Iterator
from ipaddress import ip_address
from pathlib import Path

import uvicorn

import hasteward as hw
from hasteward_console.access.guard import Guard
from hasteward_console.access.logins import Logins, Proxy, Role, TokensFile, User, digest
from hasteward_console.app import application
from hasteward_console.model.orders import ACTS, FLAGGED, OPTIONAL, READS, Declarations
from hasteward_console.sites.base import Site
from hasteward_console.sites.local import LocalSite
from hasteward_console.sites.operator import PublishedSite
from hasteward_console.sites.processes import Processes, flag

CONNECTIONS = 256


def serve(inputs: hw.Inputs, run: hw.Execution) -> None:
    """Print the console's URL and serve until a signal comes. Invalid settings fail before it listens."""
    settings = inputs.settings
    host, port = _parse_listen_address(settings.text("listen"))
    site, guard, token = assemble(inputs, run, loopback=ip_address(host).is_loopback)
    with _listening_socket(host, port) as listener:
        bound_port = listener.getsockname()[1]
        url = guard.public_url or f"http://{_host_for_url(host)}:{bound_port}"
        # a browser sends no fragment, so the token is in no log
        sys.stdout.write(f"{url}/login#{token}\n" if token else f"{url}/\n")
        sys.stdout.flush()
        asyncio.run(_serve(guard, site, listener, settings.seconds("refresh")))


def _host_for_url(listen_host: str) -> str:
    """Return the host for the printed URL. Without a public URL, only loopback passes the guard."""
    if not ip_address(listen_host).is_loopback:
        return "localhost"
    return f"[{listen_host}]" if ":" in listen_host else listen_host


def assemble(inputs: hw.Inputs, run: hw.Execution, *, loopback: bool) -> tuple[Site, Guard, str]:
    """Build the console from its settings, without listening yet.

    Return the site, the ASGI application, and a generated login token ("" if logins are configured).
    `loopback` says that only this machine will be able to connect.
    """
    settings = inputs.settings
    url = _public_url(settings.text("public_url"))
    logins, token = _logins(inputs, run, loopback=loopback)
    if not loopback and not url.startswith("https:"):
        run.warn("console.plain_http", "tokens travel in plain text; put a proxy with TLS in front of it")
    for command in sorted({*ACTS, *READS} - OPTIONAL - FLAGGED.keys()):
        run.plugins.require_command(command)
    declarations = Declarations(run.plugins.commands)
    _drop_per_run_variables(declarations, run)
    config_file = settings.text("config")
    processes = Processes(flag("config", Path(config_file).expanduser().absolute()) if config_file else ())
    site_class = PublishedSite if settings.flag("published") else LocalSite
    site = site_class(inputs, processes, declarations)
    return site, application(site, declarations, logins, url), token


def _parse_listen_address(text: str) -> tuple[str, int]:
    """Split ``127.0.0.1:8095`` or ``[::1]:8095`` into IP address and port, or raise InvalidInput."""
    host, _, port = text.rpartition(":")
    with contextlib.suppress(ValueError):
        if int(port) in range(2**16):
            return str(ip_address(host.strip("[]").replace("localhost", "127.0.0.1"))), int(port)
    hint = "give an IP address and a port, such as 127.0.0.1:8095"
    raise hw.InvalidInput(f"--listen {text!r} is not an address", hint=hint, code="setting.invalid")


def _public_url(text: str) -> str:
    """Validate --public-url, and return it as browsers write an origin: lower case, no default port."""
    match = re.fullmatch(r"(https?)://([a-z0-9.-]+|\[[0-9a-f:]+\])(:\d+)?/?", text.lower())
    if text and not match:
        hint = "give scheme and host, such as https://backups.example.org"
        raise hw.InvalidInput(
            "--public-url is not an address without a path", hint=hint, code="setting.invalid"
        )
    if match is None:
        return ""
    scheme, host, port = match.groups("")
    if (scheme, port) in {("http", ":80"), ("https", ":443")}:
        port = ""
    return f"{scheme}://{host}{port}"


def _logins(inputs: hw.Inputs, run: hw.Execution, *, loopback: bool) -> tuple[Logins, str]:
    """Return who may log in, and the token to print at the start.

    With --tokens-file or --proxy, that token is "". Without them, a token is generated for the local user,
    but only if the console listens on `loopback`; otherwise InvalidInput is raised.
    """
    settings = inputs.settings
    proxy = None
    if settings.items("proxy") or settings.items("proxy_user"):
        proxy = Proxy.of(settings.items("proxy"), settings.text("proxy_header"), settings.items("proxy_user"))
    if file := settings.text("tokens_file"):
        return Logins(TokensFile(Path(file).expanduser(), run.warn), proxy), ""
    if proxy:
        return Logins(dict, proxy), ""  # `dict()` is empty: nobody has a token
    if not loopback:
        raise hw.InvalidInput(
            f"--listen {settings.text('listen')} is open to other machines, and no login is configured",
            hint="give --tokens-file or --proxy, or listen on 127.0.0.1",
            code="console.login",
        )
    token = secrets.token_urlsafe(32)
    name = str(os.getuid())
    with contextlib.suppress(KeyError, OSError):  # a container's user may have no name
        name = getpass.getuser()
    users = {digest(token): User(name, Role.OPERATE)}
    return Logins(lambda: users), token


def _drop_per_run_variables(declarations: Declarations, run: hw.Execution) -> None:
    """Remove variables like HASTEWARD_FORCE from the environment, with a warning.

    They are meant for a single run, but every command that the console starts would inherit them.
    """
    variables = {"HASTEWARD_REPORT"}
    for command in declarations.specs:
        for setting in declarations.settings(command).values():
            if not setting.in_file:  # what the configuration file may not set is meant for a single run
                variables.update(setting.env)
    for variable in sorted(variables):
        if os.environ.pop(variable, None) is not None:
            run.warn("console.variable", f"{variable} is ignored: it is meant for a single run")


def _listening_socket(host: str, port: int) -> socket.socket:
    try:
        return socket.create_server((host, port), family=socket.AF_INET6 if ":" in host else socket.AF_INET)
    except OSError as error:
        raise hw.DependencyError(
            f"cannot listen on port {port} of {host}: {os.strerror(error.errno or 0)}",
            hint=hw.Hint(hw.Suggestion("console", listen="127.0.0.1:0"), "   # takes a free port"),
            code="console.port",
        ) from None


class _Server(uvicorn.Server):
    @contextlib.contextmanager
    def capture_signals(self) -> Iterator[None]:
        """Let a signal shut the server down normally. uvicorn's own handler would raise it again."""
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            if signal.getsignal(number) is not signal.SIG_IGN:
                asyncio.get_running_loop().add_signal_handler(number, self._request_exit)
        yield

    def _request_exit(self) -> None:
        self.should_exit = True


async def _serve(guard: Guard, site: Site, listener: socket.socket, refresh: float) -> None:
    """Run the HTTP server, and refresh the site's overview every `refresh` seconds meanwhile."""
    config = uvicorn.Config(
        guard,
        lifespan="off",
        ws="none",
        log_level="error",
        server_header=False,
        # the guard must see the address of the proxy, and not one that a header claims
        proxy_headers=False,
        limit_concurrency=CONNECTIONS,
        timeout_graceful_shutdown=1,
    )
    # if the readings end, so does the console: it must not go on showing old figures
    async with asyncio.TaskGroup() as group:
        watching = group.create_task(site.watch(refresh))
        await _Server(config).serve([listener])
        watching.cancel()
