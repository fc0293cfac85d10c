"""The result of a restore of single files."""

from __future__ import annotations

from hasteward_console.model.file_restores import result_by_file


def test_the_record_of_an_older_release_names_the_file_and_not_its_directory() -> None:
    stored = {"restored": ["/w"], "kept": ["/w/.old"], "checks": ["/w: verified", "added: /w/page"]}

    assert result_by_file(stored) == {
        "restored": [],
        "kept": [],
        "checks": ["/w: verified"],
        "added": ["/w/page"],
        "replaced": [],
    }
