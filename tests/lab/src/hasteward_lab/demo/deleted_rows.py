"""The part that the SQL demos share: deleted rows come back, and a later write stays."""

from __future__ import annotations

from collections.abc import Sequence

from hasteward_lab.demo.stage import Stage
from hasteward_lab.state import LabError

_COUNT = "SELECT count(*) FROM orders WHERE customer = 42"


def recover_deleted_rows(stage: Stage, flags: Sequence[str], client: Sequence[str], sql_flag: str) -> None:
    """Delete orders that the latest backup has, add a new order, and get the deleted orders back.

    `flags` name the cluster and the database. `client` is the command that connects to that database; it
    takes a statement after `sql_flag`.
    """
    stage.say("A smaller accident: a wrong DELETE. Before anybody notices, a new order comes in.")
    deleted = int(stage.run(*client, sql_flag, _COUNT))
    stage.run(*client, sql_flag, "DELETE FROM orders WHERE customer = 42")
    stage.run(*client, sql_flag, "INSERT INTO orders (customer, total) VALUES (42, 19.90)")
    stage.say("A restore would take that order away. So compare the rows, and put back only what is missing.")
    stage.run("hasteward", "diff", "--rows", *flags, "-o", "back.sql")
    stage.run(*client, stdin=stage.folder / "back.sql")
    orders = int(stage.run(*client, sql_flag, _COUNT))
    if orders != deleted + 1:
        raise LabError(f"the customer has {orders} orders, not the {deleted} deleted ones and the new one")
    stage.say(f"The {deleted} deleted orders are back, and the new order is still there.")
