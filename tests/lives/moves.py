"""What can happen in the life of a server, and the kinds of server to which it happens."""

from __future__ import annotations

from enum import StrEnum


class Variant(StrEnum):
    """The kinds of server. They differ in the evidence that they give."""

    MARIADB = "mariadb"
    #: reached over TCP, so that the UUID in its data directory cannot be read
    MARIADB_WITHOUT_ID = "mariadb-without-id"
    MYSQL = "mysql"
    MYSQL_WITHOUT_GTIDS = "mysql-without-gtids"
    #: the positions on its timelines stand for GTIDs
    POSTGRESQL = "postgresql"

    @property
    def is_mariadb(self) -> bool:
        return self in {Variant.MARIADB, Variant.MARIADB_WITHOUT_ID}

    @property
    def moves(self) -> list[Move]:
        """The moves that are played on this kind of server."""
        others = _ONLY_WITH_BINLOGS if self is Variant.POSTGRESQL else _ONLY_WITH_WAL
        return [move for move in Move if move not in others]

    @property
    def is_mysql(self) -> bool:
        return self in {Variant.MYSQL, Variant.MYSQL_WITHOUT_GTIDS}

    @property
    def has_gtids(self) -> bool:
        return self is not Variant.MYSQL_WITHOUT_GTIDS

    @property
    def has_identifier(self) -> bool:
        return self is not Variant.MARIADB_WITHOUT_ID


class Move(StrEnum):
    """A history is a list of moves. It begins with a server that has a commit in each database."""

    #: a commit in the database of that name
    SHOP = "shop"
    BLOG = "blog"
    #: the first of these creates the database
    WIKI = "wiki"

    BACKUP = "backup"
    #: a backup of `blog` alone
    PARTIAL = "partial"
    #: a backup of `shop` and `blog` by name, which is all that the server has unless there is `wiki`
    NAMED = "named"
    #: a run of a second job, which saves only `wiki`
    SECOND_JOB = "second-job"
    #: a run of the log job
    LOGS = "logs"
    #: time passes, and no job runs
    HOURS = "hours"
    DAYS = "days"

    #: the table `shop.notes` becomes unreadable
    DAMAGE = "damage"
    #: the jobs leave out the rows of that table from now on, as a backup has advised
    EXCLUDE = "exclude"

    RESTART = "restart"
    CRASH = "crash"
    #: RESET MASTER, which forgets the GTIDs too
    RESET = "reset"
    #: all log files are removed, saved or not
    PURGE = "purge"

    #: a replica with all commits is promoted, and the old primary becomes the standby
    FAILOVER = "failover"
    #: the replica gets no more commits
    CUT_OFF = "cut-off"
    #: the primary fails, and that replica is promoted
    LOSSY_FAILOVER = "lossy-failover"
    #: the standby replicates what it lacks, and is promoted
    FAILBACK = "failback"
    #: the standby is taken for the primary, although it has not caught up
    RETURN = "return"

    #: the server is stopped for a copy of its data directory
    SAVE_FILES = "save-files"
    #: that copy is put back: with its binary logs like a volume's snapshot, or without like a physical backup
    OLDER_FILES = "older-files"
    OLDER_FILES_WITHOUT_LOGS = "older-files-without-logs"
    #: the servers are lost, and a new one has nothing, or empty tables, or also the rows of an installer
    EMPTY = "empty"
    EMPTY_TABLES = "empty-tables"
    INSTALLED = "installed"

    RESTORE = "restore"
    #: a plain restore; if the saved logs have more, the printed command that takes the backup follows
    RESTORE_BACKUP = "restore-backup"
    #: ``restore --at latest``
    RECOVER = "recover"
    RECOVER_FROM_COPY = "recover-from-copy"
    UNDO = "undo"

    #: to a second repository
    COPY = "copy"
    #: the repository is lost, and the copy takes its place
    USE_COPY = "use-copy"
    #: with a policy that keeps only the last backup, and logs and losses for as long as by default
    PRUNE = "prune"


_ONLY_WITH_WAL = frozenset({Move.CUT_OFF, Move.LOSSY_FAILOVER})
_ONLY_WITH_BINLOGS = frozenset({Move.DAMAGE, Move.EXCLUDE, Move.RESET, Move.OLDER_FILES_WITHOUT_LOGS})


def history(text: str) -> list[Move]:
    """Return the moves that are named in `text`, with spaces between them."""
    return [Move(word) for word in text.split()]
