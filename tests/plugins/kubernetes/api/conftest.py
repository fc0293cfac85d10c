"""The exec server, certificates and an API client for this folder."""

from __future__ import annotations

import importlib.util
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

_SERVER = Path(__file__).with_name("exec_server.py")


def _load_server() -> Any:
    """In importlib mode the folder is not on the path; the helper is registered by hand."""
    spec = importlib.util.spec_from_file_location("exec_server", _SERVER)
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    sys.modules["exec_server"] = module
    spec.loader.exec_module(module)
    return module


exec_server = _load_server()


@pytest.fixture(scope="session")
def certificates(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Path:
    folder = tmp_path_factory.mktemp("certificates")
    exec_server.make_certificates(folder, **getattr(request, "param", {}))
    return folder


@pytest.fixture
def serve(certificates: Path) -> Iterator[Callable[..., Any]]:
    """Start a server with a connection handler; at teardown it is stopped and its assertions are raised."""
    servers: list[Any] = []

    def start(play: Any, *, tls: bool = True, ask_client: bool = False) -> Any:
        server = exec_server.Server(play, certificates if tls else None, ask_client=ask_client)
        servers.append(server)
        return server

    yield start
    for server in servers:
        server.stop()
    for server in servers:
        for error in server.errors:
            raise error


@pytest.fixture
def api(serve: Callable[..., Any], certificates: Path) -> Callable[..., Any]:
    """A client for a new server with the given connection handler."""
    from hasteward_kubernetes.api.client import ClientConfiguration
    from hasteward_kubernetes.api.rest import KubernetesApi

    def connect(play: Any, *, tls: bool = True, silence: float = 10, **changes: Any) -> Any:
        server = serve(play, tls=tls, ask_client=changes.pop("ask_client", False))
        configuration = ClientConfiguration(server.url, str(certificates / "ca.pem"))
        for name, value in changes.items():
            setattr(configuration, name, value)
        return KubernetesApi(configuration, connect_seconds=5, silence_seconds=silence, sleep=lambda _: None)

    return connect
