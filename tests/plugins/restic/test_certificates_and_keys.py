"""Real restic, ssh and rclone use certificates and keys that exist only in our memory."""

from __future__ import annotations

import shutil
import ssl
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from local_servers import free_port
from real_restic import PASSWORD
from rest_store import serving
from ssh_server import needs_ssh, sshd
from stores import needs

from hasteward.domain.errors import HastewardError
from hasteward_restic.failures import Redactor, ResticExit, failure
from hasteward_restic.pair import reading_from
from hasteward_restic.password import Password
from hasteward_restic.program import ResticProgram
from hasteward_restic.repository import ResticRepository

Opener = Callable[..., ResticRepository]


@pytest.fixture
def with_files(program: ResticProgram, environment: dict[str, str], tmp_path: Path) -> Opener:
    """Opens a location with the contents of files in `tmp_path`, as a Secret gives them."""

    def make(
        location: str, files: dict[str, str], credentials: dict[str, str] | None = None
    ) -> ResticRepository:
        contents = {key: (tmp_path / name).read_text().strip() for key, name in files.items()}
        password = Password(lambda: PASSWORD, "the tests")
        return ResticRepository(
            location, password, program, environment, credentials=credentials, files=contents
        )

    return make


@pytest.fixture
def over_tls(location: Path, tmp_path: Path) -> Iterator[str]:
    """A REST server that demands a client certificate. authority.pem has signed that, and its own."""
    for name in ("authority", "store", "client"):
        command = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name}"
        command += f" -addext subjectAltName=IP:127.0.0.1 -keyout {name}.key -out {name}.pem"
        command += " -CA authority.pem -CAkey authority.key" if name != "authority" else ""
        subprocess.run(command.split(), cwd=tmp_path, check=True, capture_output=True)
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=tmp_path / "authority.pem")
    tls.verify_mode = ssl.CERT_REQUIRED
    tls.verify_flags &= ~ssl.VERIFY_X509_STRICT  # the default, which wants more extensions
    tls.load_cert_chain(tmp_path / "store.pem", tmp_path / "store.key")
    with serving(location, tls) as store:
        yield store.location.replace("http:", "https:")


TLS = {"ca.crt": "authority.pem", "tls.crt": "client.pem", "tls.key": "client.key"}


def test_a_server_is_reached_with_an_authority_and_a_client_certificate(
    with_files: Opener, over_tls: str, repository: ResticRepository
) -> None:
    assert with_files(over_tls, TLS).open().id == repository.open().id


def test_they_also_apply_to_the_source_of_a_copy(
    with_files: Opener, over_tls: str, location: Path, by_hand: Callable[..., str]
) -> None:
    target = Path(shutil.copytree(location, location.with_name("target")))
    by_hand("backup", __file__)

    reading_from(with_files(str(target), {}).launcher, with_files(over_tls, TLS).launcher).run(
        ["copy"], doing="copying"
    )

    assert len(list((target / "snapshots").iterdir())) == 1


@needs("rclone")
def test_rclone_gets_them_for_the_second_account_of_s3(with_files: Opener, over_tls: str) -> None:
    target, source = (
        with_files(
            f"s3:https://127.0.0.1:1/{name}",
            files,
            {"AWS_ACCESS_KEY_ID": name, "AWS_SECRET_ACCESS_KEY": name},
        )
        for name, files in (("target", {}), ("source", TLS))
    )
    pair = reading_from(target.launcher, source.launcher)

    # the REST server stands in for the bucket: only the handshake matters
    asked = ["rclone", "copyurl", "--stdout", "--retries=1", f"{over_tls.removeprefix('rest:')}config"]
    done = subprocess.run(asked, env=pair.environment, pass_fds=pair.files, capture_output=True, check=False)

    assert (done.returncode, bool(done.stdout)) == (0, True), done.stderr


def test_the_error_has_the_reason_that_ssh_gave() -> None:
    said = (
        "subprocess ssh: me@far: Permission denied (publickey).\r\nFatal: unable to start the sftp session\n"
    )

    error = failure(ResticExit(1, b"", said), doing="opening", location="sftp:far:/r", redact=Redactor([]))

    assert error.code == "restic.denied"
    assert error.message.endswith("session; ssh: me@far: Permission denied (publickey).")


@needs_ssh
def test_sftp_uses_the_key_and_trusts_only_the_known_host(
    with_files: Opener, location: Path, tmp_path: Path, repository: ResticRepository
) -> None:
    port = free_port()
    place = f"sftp://127.0.0.1:{port}/{location}"
    with sshd(tmp_path, port):
        (tmp_path / "wrong").write_text(f"[127.0.0.1]:{port} {(tmp_path / 'other.pub').read_text()}")

        found = with_files(place, {"ssh-privatekey": "key", "known_hosts": "known"}).open()
        with pytest.raises(HastewardError, match="unable to start the sftp session"):
            with_files(place, {"ssh-privatekey": "key", "known_hosts": "wrong"}).open()

    assert found.id == repository.open().id
