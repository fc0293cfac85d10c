"""Histories of a directory with a cache, and of a simple engine whose check rejects a dump.

Run like `mariadb_histories`, this fills a folder with the content of a release's `files.tar.xz`.
"""

from __future__ import annotations

import json
import sys
import tempfile
from pathlib import Path

from mariadb_histories import Recorder, record_answers

_CLUSTER = 'backups_path = "/mnt/backups"\n\n[clusters.shop]\nnamespace = "office"\nvia = ""\n'
DIRECTORY = _CLUSTER + 'engine = "standalone"\ndb_type = "files"\npath = ["/srv/shop"]\n'
DIARY = _CLUSTER + 'engine = "diary"\n'
ENGINE = """from hasteward import SimpleEngine


class Diary(SimpleEngine):
    name = "diary"
    dump_command = "cat /srv/diary"
    check_command = '! grep NOAUTH "$1"'
    load_command = 'cat "$1" >/srv/diary'
"""


def play_cache(host: Recorder) -> None:
    """The cache is emptied, fills with files of new names, and is emptied again. A report is renamed."""
    shop = host.folder / "srv/shop"
    shop.mkdir()
    (shop / "catalog").write_text("an article\n" * 20_000)
    (shop / "draft").write_text("a figure\n" * 5000)
    for night, count in enumerate((6, 0, 6, 0)):
        for file in shop.glob("page-*"):
            file.unlink()
        for page in range(count):
            (shop / f"page-{night}{page:06}.html").write_text(f"page {night} {page}\n" * 1000)
        if night == 3:
            (shop / "draft").rename(shop / "report")
        host.answer("backup", "-c", "shop")
    host.keep("cache")


def play_rejected_dump(host: Recorder) -> None:
    metadata = host.folder / "srv/site/hasteward_diary-1.dist-info"
    metadata.mkdir(parents=True)
    (metadata / "METADATA").write_text("Name: hasteward_diary\nVersion: 1\n")
    (metadata / "entry_points.txt").write_text("[hasteward.engines]\ndiary = hasteward_diary:Diary\n")
    (metadata.parent / "hasteward_diary.py").write_text(ENGINE)
    (host.folder / "srv/diary").write_text("saved")
    host.back_up()
    (host.folder / "srv/diary").write_text("NOAUTH")
    host.back_up(status=5)
    host.keep("rejected-dump")


def record(destination: Path) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        for play, settings in ((play_cache, DIRECTORY), (play_rejected_dump, DIARY)):
            play(Recorder(Path(scratch, play.__name__), destination, settings))
        for history in destination.iterdir():
            # There is no server to restore into.
            file = history / "answers.json"
            file.write_text(json.dumps(json.loads(file.read_text()) | {"restores": []}))
            record_answers(history, Path(scratch))


if __name__ == "__main__":
    record(Path(sys.argv[1]))
