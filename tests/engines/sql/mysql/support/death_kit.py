"""Kills MySQL and MariaDB restores at every command, and checks what is live after the next run."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

import pytest

from hasteward_sql import mysql
from hasteward_sql.mysql.restore.swap.schemas import finish_interrupted

from tests.engines.standalone.support import standalone_kit

GOOD = """
CREATE DATABASE tiny; USE tiny;
CREATE TABLE a (n INT PRIMARY KEY); CREATE TABLE log (n INT);
CREATE TRIGGER noted AFTER INSERT ON a FOR EACH ROW INSERT INTO log VALUES (NEW.n);
CREATE PROCEDURE p() SELECT 1; CREATE VIEW v AS SELECT COUNT(*) AS c FROM a;
INSERT INTO a VALUES (1), (2);
"""
SPOILT = """
DROP DATABASE IF EXISTS tiny; CREATE DATABASE tiny; USE tiny;
CREATE TABLE a (n INT PRIMARY KEY, x INT); CREATE TABLE b (n INT);
CREATE TRIGGER other BEFORE INSERT ON a FOR EACH ROW SET NEW.x = 9;
CREATE VIEW w AS SELECT 5 AS five; INSERT INTO a (n) VALUES (7);
"""
#: so that each restore makes the same calls as the first
FORGET = "DROP DATABASE IF EXISTS hasteward_schema;"
#: The number of commands from just before a restore's first durable change to its end.
LAST_CALLS = 16
#: a client that is cut off when the number in the file `left` has been counted down by its changes
CUT_OFF = """#!/bin/sh
case "$*" in *--binary-mode*) ;; *) exec {client} "$@" ;; esac
awk -v file={left} 'BEGIN {{ getline left <file; close(file) }} left {{ print }}
  left && /{changes}/ {{ print --left >file; close(file) }}
' | {client} "$@"
"""


def die_everywhere(tiny: Any, steward: Any, calls: Callable[[int], Iterable[int]]) -> set[str]:
    """Kill a restore before and after each chosen command; returns the live states after recovery."""
    steward.backup()
    good = tiny.content("tiny")
    tiny.sql(FORGET + SPOILT)
    spoilt = tiny.content("tiny")
    alive = steward.host
    counted = standalone_kit.DyingHost(alive, 0, done=False)
    steward.host = counted
    steward.restore("tiny")
    found = set()
    for at in calls(counted.calls):
        for done in (False, True):
            steward.host = alive
            tiny.sql("".join(f"DROP DATABASE `{name}`;" for name in tiny.schemas()) + FORGET + SPOILT)
            steward.host = standalone_kit.DyingHost(alive, at, done=done)
            with pytest.raises(standalone_kit.Death):
                steward.restore("tiny")
            steward.host = alive
            context = steward.context()
            server = mysql.connect(context, steward.via, user="root", password=standalone_kit.PASSWORD)
            finish_interrupted(context, server)
            now = tiny.content("tiny")
            assert now in {good, spoilt}, (at, done)
            found.add("new" if now == good else "old")
            left = [name for name in tiny.schemas() if name.startswith("hasteward_")]
            assert len(left) == (1 if now == good else 0), (at, done, left)
    return found
