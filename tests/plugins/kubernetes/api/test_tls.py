"""The wire of an exec over TLS."""

from __future__ import annotations

import os
import select
import socket
import ssl
import struct
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from hasteward.ports.kubernetes import ApiUnavailable, PodRef, StreamBroken
from hasteward_kubernetes.api.client import ClientConfiguration
from hasteward_kubernetes.api.handshake import connect
from hasteward_kubernetes.api.tls import client_context
from hasteward_kubernetes.api.wire import Wire

Serve = Callable[[ssl.SSLSocket], None]
MORE_THAN_THE_BUFFERS = 24_000_001


@contextmanager
def accepting(handle: Callable[[socket.socket], None]) -> Iterator[int]:
    """A port on loopback; `handle` gets its first connection in a thread, and its errors are passed on."""
    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor(1) as pool:
        listener.settimeout(10)

        def accept() -> None:
            theirs, _ = listener.accept()
            with theirs:
                theirs.settimeout(60)
                theirs.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                handle(theirs)

        handled = pool.submit(accept)
        yield listener.getsockname()[1]
        handled.result()


def server_side(certificates: Path, sock: socket.socket) -> ssl.SSLSocket:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificates / "server.pem")
    return context.wrap_socket(sock, server_side=True)


@contextmanager
def served(certificates: Path, serve: Serve, *, tls: str = "TLSv1_3") -> Iterator[ssl.SSLSocket]:
    """Our end of a connection; `serve` runs the other end."""

    def handle(theirs: socket.socket) -> None:
        with server_side(certificates, theirs) as sock:
            serve(sock)

    context = client_context(ClientConfiguration("https://kube.example", str(certificates / "ca.pem")))
    context.maximum_version = ssl.TLSVersion[tls]
    with (
        accepting(handle) as port,
        socket.create_connection(("127.0.0.1", port), timeout=10) as ours,
        context.wrap_socket(ours, server_hostname="kube.example") as sock,
    ):
        yield sock


def refusal(port: int, authority: Path, *, timeout: float = 10) -> ApiUnavailable:
    """The error of an exec at this port."""
    configuration = ClientConfiguration(f"https://127.0.0.1:{port}", str(authority))
    pod = PodRef("db", "pg-1", "postgres")
    with pytest.raises(ApiUnavailable) as raised:
        connect(configuration, pod, ["true"], authorization="", stdin=False, timeout=timeout)
    return raised.value


def read_all(wire: Wire) -> bytes:
    """Everything, to the end of the connection."""
    got, space = bytearray(), memoryview(bytearray(100_000))
    while True:
        try:
            count = wire.read_into(space)
        except StreamBroken:
            return bytes(got)
        if count is None:
            wire.wait(10, to_write=False)
        else:
            got += space[:count]


@pytest.mark.parametrize("tls", ["TLSv1_2", "TLSv1_3"])
@pytest.mark.parametrize("farewell", [True, False], ids=["in good order", "cut"])
def test_every_byte_before_the_end_is_read(certificates: Path, tls: str, farewell: bool) -> None:
    data = os.urandom(3_000_001)

    def serve(sock: ssl.SSLSocket) -> None:
        sock.sendall(data)
        if farewell:
            # Send close_notify; only some Python versions raise when it is not answered.
            with suppress(OSError):
                sock.unwrap()

    with served(certificates, serve, tls=tls) as sock:
        first = sock.recv(1)
        assert first + read_all(Wire(sock)) == data


def exchange(wire: Wire, data: bytes, expected: int) -> bytes:
    """Write `data`, and meanwhile read `expected` bytes."""
    left = memoryview(data)
    got, space = bytearray(), memoryview(bytearray(100_000))
    while left or len(got) < expected:
        written = wire.write(left)
        left = left[written:]
        if count := wire.read_into(space):
            got += space[:count]
        elif not written:
            wire.wait(10, to_write=bool(left))
    return bytes(got)


def read_exactly(sock: ssl.SSLSocket, size: int) -> bytes:
    with sock.makefile("rb") as reader:
        return reader.read(size)


@pytest.mark.parametrize("tls", ["TLSv1_2", "TLSv1_3"])
def test_pending_writes_are_flushed_while_the_answer_is_read(certificates: Path, tls: str) -> None:
    """The peer reads nothing until it has written; then everything that was sent must arrive."""
    data, more = os.urandom(MORE_THAN_THE_BUFFERS), b"the last frame"
    is_full = threading.Event()

    def serve(sock: ssl.SSLSocket) -> None:
        assert is_full.wait(60)
        sock.sendall(b"now")
        is_whole = read_exactly(sock, len(data + more)) == data + more
        sock.sendall(b"thanks" if is_whole else b"spoilt")
        sock.recv(1)

    with served(certificates, serve, tls=tls) as sock:
        wire, left = Wire(sock), memoryview(data)
        while count := wire.write(left):
            left = left[count:]
        assert left
        is_full.set()
        # An exec copies what is left when it appends its last frame.
        assert exchange(wire, bytes(left) + more, 9) == b"nowthanks"


@pytest.mark.parametrize("tls", ["TLSv1_2", "TLSv1_3"])
def test_large_transfers_in_both_directions_at_once_arrive_whole(certificates: Path, tls: str) -> None:
    data = os.urandom(MORE_THAN_THE_BUFFERS)

    def echo(sock: ssl.SSLSocket) -> None:
        while part := sock.recv(65536):
            sock.sendall(part)

    with served(certificates, echo, tls=tls) as sock:
        is_whole = exchange(Wire(sock), data, len(data)) == data
    assert is_whole


def test_the_rest_of_a_record_is_not_waited_for(certificates: Path) -> None:
    def serve(sock: ssl.SSLSocket) -> None:
        sock.sendall(b"one record")
        sock.recv(1)

    with served(certificates, serve) as sock:
        assert sock.recv(4) == b"one "
        wire, started = Wire(sock), time.monotonic()
        wire.wait(30, to_write=False)
        assert time.monotonic() - started < 30
        assert exchange(wire, b"", 6) == b"record"


@pytest.mark.parametrize("tls", ["TLSv1_2", "TLSv1_3"])
def test_an_answer_is_still_read_after_writes_have_failed(certificates: Path, tls: str) -> None:
    def serve(sock: ssl.SSLSocket) -> None:
        sock.recv(1)
        sock.sendall(b"no room left")
        # reset on closing
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))

    with served(certificates, serve, tls=tls) as sock:
        wire = Wire(sock)
        wire.write(memoryview(b"x"))
        hangup = select.poll()
        hangup.register(sock, select.POLLHUP)
        assert hangup.poll(60_000)
        with pytest.raises(StreamBroken):
            wire.write(memoryview(b"more"))
        assert read_all(wire) == b"no room left"


def test_a_tampered_record_yields_no_data(certificates: Path) -> None:
    def serve(sock: ssl.SSLSocket) -> None:
        sock.sendall(b"whole")
        # Bypass TLS and write a forged record.
        os.write(sock.fileno(), b"\x17\x03\x03\x00\x20" + bytes(32))

    with served(certificates, serve) as sock:
        wire = Wire(sock)
        assert read_all(wire) == b"whole"
        with pytest.raises(StreamBroken, match=r"(?i)bad.record.mac|record.layer.failure"):
            wire.read_into(memoryview(bytearray(1)))


def test_the_other_side_is_told_why_its_certificate_was_not_accepted(certificates: Path) -> None:
    def handle(theirs: socket.socket) -> None:
        with pytest.raises(ssl.SSLError, match="alert unknown ca"):
            server_side(certificates, theirs)

    with accepting(handle) as port:
        error = refusal(port, certificates / "strange.pem")
    assert "its certificate was not accepted" in error.message
    assert not error.retryable


def test_a_server_that_leaves_or_says_nothing_in_the_handshake_is_an_error_of_the_connection(
    certificates: Path,
) -> None:
    def leave(theirs: socket.socket) -> None:
        theirs.recv(65536)

    def say_nothing(theirs: socket.socket) -> None:
        while theirs.recv(65536):
            pass

    with accepting(leave) as port:
        left = refusal(port, certificates / "ca.pem")
    with accepting(say_nothing) as port:
        silent = refusal(port, certificates / "ca.pem", timeout=0.1)

    assert [(error.message.rpartition(": ")[2], error.retryable) for error in (left, silent)] == [
        ("the connection was closed", True),
        ("it did not answer in time", True),
    ]
