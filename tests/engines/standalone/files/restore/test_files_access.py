"""Restored files are never more readable than they were, and never become another user's."""

from __future__ import annotations

import os
import shutil
import stat
import subprocess
from pathlib import Path
from typing import Any

import pytest

from hasteward import HostRef, InvalidInput, LackKind, Refused
from hasteward_standalone.files.collect.parents import Permissions
from hasteward_standalone.files.dump import access
from hasteward_standalone.files.restore.privacy import creation_hint, lost_barriers, opened_parent_error

from tests.engines.standalone.files.restore.test_files_new_host import acl_of
from tests.engines.standalone.support.files_kit import *  # noqa: F403  fixtures
from tests.engines.standalone.support.files_kit import ELSEWHERE, with_tool, write

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root changes owners")
ACL, DEFAULT_ACL = "system.posix_acl_access", "system.posix_acl_default"


def is_readable(file: Path, uid: int = 65534) -> bool:
    assert file.exists()
    return not subprocess.run(
        ["test", "-r", file], user=uid, group=uid, extra_groups=[], check=False
    ).returncode


def permissions(path: Path) -> tuple[int, int, int]:
    return stat.S_IMODE(path.stat().st_mode), path.stat().st_uid, path.stat().st_gid


@pytest.fixture
def documents(either: Any, site: Path) -> Path:
    """A directory that is private only through its parent."""
    folder = site / "alice/documents"
    write(folder, {"tax": "private"})
    os.chown(folder.parent, 5001, 5001)
    folder.parent.chmod(0o700)
    either.options["path"] = (str(folder),)
    return folder


def test_a_missing_parent_comes_back_with_its_mode_owner_and_acl(either: Any, documents: Path) -> None:
    os.setxattr(documents.parent, ACL, acl_of({5002: 5}))
    either.backup()
    shutil.rmtree(documents.parent)
    either.via = HostRef()

    either.restore()

    assert permissions(documents.parent) == (0o770, 5001, 5001)
    assert [is_readable(documents / "tax", uid) for uid in (5001, 5002, 5003)] == [True, True, False]


def test_behind_a_prefix_the_printed_command_creates_the_parents(either: Any, documents: Path) -> None:
    either.backup()
    shutil.rmtree(documents.parent)
    either.via = ELSEWHERE

    with pytest.raises(InvalidInput) as refused:
        either.restore()
    subprocess.run(["sh", "-c", refused.value.hint.partition(": ")[2]], check=True)
    either.restore()

    assert (permissions(documents.parent), permissions(documents)) == ((0o700, 5001, 5001), (0o755, 0, 0))


@pytest.mark.parametrize("include", [(), ("tax",)])
def test_a_restore_to_another_place_exposes_nothing(
    either: Any, documents: Path, site: Path, include: tuple[str, ...]
) -> None:
    either.backup()
    (site / "existing").mkdir()

    for place in (site / "new/look", site / "existing"):
        either.restore(into=str(place), include_path=include)

        assert not is_readable(place / "tax")


def test_an_older_backup_exposes_nothing(
    either: Any, documents: Path, site: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(access, "PARENTS", "not recorded")
    either.backup()
    either.restore()
    assert permissions(documents) == (0o755, 0, 0)
    shutil.rmtree(documents.parent)
    is_tree, either.via = not either.via.prefix, HostRef()

    either.restore(into=str(site / "look"))
    either.restore()

    assert not is_readable(site / "look/tax")
    assert not is_readable(documents / "tax")
    assert is_readable(documents / "tax", 5001) == is_tree


def test_an_opened_parent_is_refused_if_the_directory_is_in_use_and_else_made_up_for(
    either: Any, documents: Path
) -> None:
    either.backup()
    documents.parent.chmod(0o755)

    with pytest.raises(Refused, match="alice had the mode 700"):
        either.restore()
    either.restore(force=True)
    assert is_readable(documents / "tax")
    shutil.rmtree(documents)
    documents.mkdir()
    either.restore()
    either.restore()

    assert not is_readable(documents / "tax")


@pytest.mark.parametrize(
    ("saved", "live", "is_lost"),
    [
        ((0o755, 1, 1), (0o777, 2, 2), False),
        ((0o711, 1, 1), (0o755, 1, 1), False),
        ((0o750, 1, 1), (0o700, 1, 2), False),
        ((0o750, 1, 1), (0o710, 0, 0), False),
        ((0o750, 1, 1), (0o750, 1, 2), True),
        ((0o700, 1, 1), (0o700, 2, 1), True),
        ((0o705, 1, 1), (0o755, 1, 1), True),
        ((0o750, 1, 1), (0o750, 1, 1, acl_of({2: 5}).hex()), True),
        ((0o750, 1, 1), (0o750, 1, 1, "?"), True),
    ],
)
def test_a_parent_is_lost_if_somebody_else_can_enter(saved: Any, live: Any, is_lost: bool) -> None:
    assert bool(lost_barriers([Permissions("/a", *saved)], [Permissions("/b", *live)], ())) == is_lost


def test_restored_files_inherit_no_acl_from_their_destination(either: Any, site: Path) -> None:
    write(site, {"sub/key": "private"})
    (site / "sub/key").chmod(0o640)
    either.backup()
    os.setxattr(site, DEFAULT_ACL, acl_of({5002: 7}))

    either.restore()

    assert not is_readable(site / "sub/key", 5002)


def test_the_record_of_restores_is_closed_to_other_users(streamed: Any, site: Path) -> None:
    write(site, {"index.html": "1"})
    os.chown(site, 5001, 5001)
    streamed.backup()

    streamed.restore()

    record = site / ".hasteward-restores/.hasteward-record"
    assert [is_readable(record, uid) for uid in (5001, 5002)] == [True, False]


def with_accounts(tmp_path: Path, **ids: int) -> Any:
    lines = "".join(f"{name}:x:{number}:{number}\\n" for name, number in {"root": 0, **ids}.items())
    return with_tool(tmp_path, "getent", f"printf '{lines}'; exit")


def test_ids_that_mean_other_users_on_another_host_need_a_choice(
    streamed: Any, site: Path, tmp_path: Path
) -> None:
    write(site, {"mail": "of alice"})
    os.chown(site / "mail", 5001, 5001)
    os.setxattr(site / "mail", ACL, acl_of({5003: 4}))
    streamed.via = with_accounts(tmp_path, alice=5001, bob=5002, carol=5003)
    streamed.backup()
    streamed.via = with_accounts(tmp_path, bob=5001, alice=5002, carol=5004)

    with pytest.raises(Refused, match="user alice had the id 5001, which is bob now"):
        streamed.restore()
    assert not list(site.glob(".hasteward-*"))
    streamed.restore(ownership_by_id=True)
    assert permissions(site / "mail")[1:] == (5001, 5001)
    streamed.restore(ownership_by_name=True)
    assert permissions(site / "mail")[1:] == (5002, 5002)
    assert os.getxattr(site / "mail", ACL) == acl_of({5004: 4})


def test_a_tar_without_acls_gives_the_group_no_more_and_names_the_lack(
    streamed: Any, site: Path, tmp_path: Path
) -> None:
    write(site, {"key": "private"})
    os.setxattr(site / "key", ACL, acl_of({5002: 7}))
    streamed.backup()
    streamed.via = with_tool(tmp_path, "tar", '[ "$1" != --help ] || exit 0')

    lacks = streamed.restore().outcome.lacks

    assert [(lack.kind, lack.name) for lack in lacks] == [
        (LackKind.OBJECT, f"ACLs or extended attributes of {site}/key")
    ]
    assert permissions(site / "key")[0] == 0o750


def test_a_pipe_that_does_not_reach_another_machine_is_a_lack(walked: Any, site: Path) -> None:
    write(site, {"page": "1"})
    os.mkfifo(site / "pipe")
    walked.backup()
    walked.via = ELSEWHERE

    walked.restore()

    assert [lack.name for lack in walked.approval.plans[-1].lacks] == [f"pipe or device {site}/pipe"]


def test_the_printed_commands_set_the_acl_and_do_not_give_its_mask_to_the_group() -> None:
    plain = Permissions("/home", 0o750, 5001, 5001)
    with_acl = plain._replace(mode=0o770, acl=acl_of({5002: 5}).hex())

    created = creation_hint("/home/site", [with_acl], [])

    assert "install -d -m 700 " in created
    assert ",u:5002:r-x," in created
    assert "setfacl --set u::rwx,g::-,o::- /home" in opened_parent_error("/home/site", plain, [with_acl]).hint


def test_the_plan_names_the_data_behind_a_link_which_the_restore_leaves_alone(
    either: Any, site: Path, tmp_path: Path
) -> None:
    write(tmp_path / "outside", {"data": "1"})
    write(site, {"page": "1"})
    (site / "uploads").symlink_to(tmp_path / "outside")
    either.backup()

    assert (either.restore().lacks, (site / "uploads/data").read_text()) == ((), "1")
    assert any("though a link leads there" in note for note in either.approval.plans[-1].notes)
