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
from hasteward_console.app import application
from hasteward_console.guard import Guard
from hasteward_console.local import Local
from hasteward_console.logins import Logins, Proxy, Role, TokensFile, User, digest
from hasteward_console.orders import ACTS, FLAGGED, OPTIONAL, READS, Declarations
from hasteward_console.processes import Processes, flag
from hasteward_console.published import Published
from hasteward_console.site import Site

CONNECTIONS = 256


def serve(inputs: hw.Inputs, run: hw.Execution) -> None:
    """Raises InvalidInput before it listens."""
    settings = inputs.settings
    host, port = _address(settings.text("listen"))
    site, guard, token = assemble(inputs, run, loopback=ip_address(host).is_loopback)
    with _listening(host, port) as listener:
        # where it listens on all addresses, loopback is the one that passes the guard
        shown = "localhost" if not ip_address(host).is_loopback else f"[{host}]" if ":" in host else host
        url = guard.public_url or f"http://{shown}:{listener.getsockname()[1]}"
        # a browser sends no fragment, so the token is in no log
        sys.stdout.write(f"{url}/login#{token}\n" if token else f"{url}/\n")
        sys.stdout.flush()
        asyncio.run(_serve(guard, site, listener, settings.seconds("refresh")))


def assemble(inputs: hw.Inputs, run: hw.Execution, *, loopback: bool) -> tuple[Site, Guard, str]:
    """The site, the application, and the token of this start; that is "" if logins are configured."""
    settings = inputs.settings
    url = _public_url(settings.text("public_url"))
    logins, token = _logins(inputs, run, loopback=loopback)
    if not loopback and not url.startswith("https:"):
        run.warn("console.plain_http", "tokens travel in plain text; put a proxy with TLS in front of it")
    for command in sorted({*ACTS, *READS} - OPTIONAL - FLAGGED.keys()):
        run.plugins.require_command(command)
    declarations = Declarations(run.plugins.commands)
    _drop_variables(declarations, run)
    named = settings.text("config")
    processes = Processes(flag("config", Path(named).expanduser().absolute()) if named else ())
    site = (Published if settings.flag("published") else Local)(inputs, processes, declarations)
    return site, application(site, declarations, logins, url), token


def _address(text: str) -> tuple[str, int]:
    host, _, port = text.rpartition(":")
    with contextlib.suppress(ValueError):
        if int(port) in range(2**16):
            return str(ip_address(host.strip("[]").replace("localhost", "127.0.0.1"))), int(port)
    hint = "give an IP address and a port, such as 127.0.0.1:8095"
    raise hw.InvalidInput(f"--listen {text!r} is not an address", hint=hint, code="setting.invalid")


def _public_url(text: str) -> str:
    """As browsers write an origin: in lower case, and without the default port."""
    found = re.fullmatch(r"(https?)://([a-z0-9.-]+|\[[0-9a-f:]+\])(:\d+)?/?", text.lower())
    if text and not found:
        hint = "give scheme and host, such as https://backups.example.org"
        raise hw.InvalidInput(
            "--public-url is not an address without a path", hint=hint, code="setting.invalid"
        )
    if found is None:
        return ""
    scheme, host, port = found.groups("")
    return f"{scheme}://{host}{'' if (scheme, port) in {('http', ':80'), ('https', ':443')} else port}"


def _logins(inputs: hw.Inputs, run: hw.Execution, *, loopback: bool) -> tuple[Logins, str]:
    settings, proxy = inputs.settings, None
    if settings.items("proxy") or settings.items("proxy_user"):
        proxy = Proxy.of(settings.items("proxy"), settings.text("proxy_header"), settings.items("proxy_user"))
    if file := settings.text("tokens_file"):
        return Logins(TokensFile(Path(file).expanduser(), run.warn), proxy), ""
    if proxy:
        return Logins(dict, proxy), ""
    if not loopback:
        raise hw.InvalidInput(
            f"--listen {settings.text('listen')} is open to other machines, and no login is configured",
            hint="give --tokens-file or --proxy, or listen on 127.0.0.1",
            code="console.login",
        )
    token, name = secrets.token_urlsafe(32), str(os.getuid())
    with contextlib.suppress(KeyError, OSError):  # a container's user may have no name
        name = getpass.getuser()
    users = {digest(token): User(name, Role.OPERATE)}
    return Logins(lambda: users), token


def _drop_variables(declarations: Declarations, run: hw.Execution) -> None:
    """HASTEWARD_FORCE and the like are meant for one run, and all our commands would inherit them."""
    single = (
        one for name in declarations.specs for one in declarations.settings(name).values() if not one.in_file
    )
    for variable in sorted({variable for one in single for variable in one.env} | {"HASTEWARD_REPORT"}):
        if os.environ.pop(variable, None) is not None:
            run.warn("console.variable", f"{variable} is ignored: it is meant for a single run")


def _listening(host: str, port: int) -> socket.socket:
    try:
        return socket.create_server((host, port), family=socket.AF_INET6 if ":" in host else socket.AF_INET)
    except OSError as error:
        raise hw.DependencyError(
            f"cannot listen on port {port} of {host}: {os.strerror(error.errno or 0)}",
            hint="hasteward console --listen 127.0.0.1:0   # takes a free port",
            code="console.port",
        ) from None


class _Server(uvicorn.Server):
    @contextlib.contextmanager
    def capture_signals(self) -> Iterator[None]:
        """A signal is the ordinary end. uvicorn would raise it again afterwards."""
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            if signal.getsignal(number) is not signal.SIG_IGN:
                asyncio.get_running_loop().add_signal_handler(number, self._end)
        yield

    def _end(self) -> None:
        self.should_exit = True


async def _serve(guard: Guard, site: Site, listener: socket.socket, refresh: float) -> None:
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
