"""Silent execs, watches and pooled connections, behind a load balancer that cuts idle connections."""

from __future__ import annotations

import contextlib
import socket
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from exec_server import Peer

from hasteward.ports.kubernetes import PODS, ApiUnavailable, ExitStatus, PodRef, StreamStalled
from hasteward_kubernetes.api.client import ClientConfiguration
from hasteward_kubernetes.api.rest import KubernetesApi
from hasteward_lab.balancer import Balancer

POD = PodRef("db", "pg-1", "postgres")
DONE = ExitStatus(success=True, exit_code=0, message="")
PING = (9, b"")
Connect = Callable[..., Any]


@pytest.mark.parametrize("is_busy", [False, True], ids=["while we wait", "while we are busy"])
def test_a_silent_exec_is_pinged_again_and_again_although_no_pong_comes(api: Connect, is_busy: bool) -> None:
    frames = []
    pinged = threading.Event()

    def play(peer: Peer) -> None:
        peer.upgrade()
        frames.extend(peer.read_frame() for _ in range(3))
        pinged.set()
        peer.status()
        peer.close()

    with api(play, silence=0.02).exec(POD, ["true"], stdin=True, stall_seconds=60) as stream:
        assert not is_busy or pinged.wait(60)
        assert stream.receive() == DONE

    assert frames == [PING] * 3


def test_pongs_do_not_hide_a_stall(api: Connect) -> None:
    def play(peer: Peer) -> None:
        peer.upgrade()
        while peer.read_frame() == PING:
            peer.frame(b"", opcode=10)

    with (
        api(play, silence=0.02).exec(POD, ["true"], stdin=True, stall_seconds=0.2) as stream,
        pytest.raises(StreamStalled),
    ):
        stream.receive()


def test_pings_never_get_into_the_middle_of_an_upload_frame(api: Connect) -> None:
    piece = bytes(range(256)) * 4096
    arrived = bytearray()

    def play(peer: Peer) -> None:
        peer.upgrade()
        for data in peer.input():
            arrived.extend(data)
        peer.status()
        peer.close()

    with api(play, silence=0.001).exec(POD, ["cat"], stdin=True, stall_seconds=60) as stream:
        for _ in range(12):
            assert stream.send(piece)
        stream.finish_input()
        assert stream.receive() == DONE

    assert arrived == piece * 12


def client_behind(balancer: Balancer, certificates: Path) -> contextlib.closing[KubernetesApi]:
    configuration = ClientConfiguration(f"https://127.0.0.1:{balancer.port}", str(certificates / "ca.pem"))
    return contextlib.closing(KubernetesApi(configuration, silence_seconds=0.01, sleep=lambda _: None))


def test_a_watch_that_is_cut_while_it_is_idle_has_simply_ended(serve: Connect, certificates: Path) -> None:
    def play(peer: Peer) -> None:
        head = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
        peer.sock.sendall(head + b'12\r\n{"type": "ADDED"}\n\r\n')
        peer.linger()

    with Balancer(serve(play).port, idle_seconds=1) as balancer, client_behind(balancer, certificates) as api:
        assert list(api.watch(PODS, "db", since="1", seconds=55)) == [{"type": "ADDED"}]

    assert balancer.idle_cuts == 1


def test_a_write_is_not_lost_to_a_pooled_connection_that_was_cut(serve: Connect, certificates: Path) -> None:
    was_cut = threading.Event()

    def play(peer: Peer) -> None:
        peer.answer(200, b"{}")
        peer.linger()
        was_cut.set()

    with (
        Balancer(serve(play).port, idle_seconds=60) as balancer,
        client_behind(balancer, certificates) as api,
    ):
        api.get(PODS, "db", "x")
        balancer.cut()
        assert was_cut.wait(60)

        assert api.patch(PODS, "db", "x", {}) == {}


def test_a_balancer_without_a_server_is_no_failure_of_tls(certificates: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:

        def hang_up() -> None:
            connection, _ = listener.accept()
            with connection:
                connection.recv(65536)

        thread = threading.Thread(target=hang_up)
        thread.start()
        host = f"https://127.0.0.1:{listener.getsockname()[1]}"
        with pytest.raises(ApiUnavailable, match="the connection was closed") as caught:
            KubernetesApi(ClientConfiguration(host, str(certificates / "ca.pem"))).delete(PODS, "db", "x")
        thread.join()

    assert (caught.value.code, caught.value.retryable) == ("kubernetes.unavailable", True)
