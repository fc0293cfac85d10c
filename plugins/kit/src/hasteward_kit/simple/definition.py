"""What the author of a simple engine says about a database."""

from __future__ import annotations

from hasteward.domain.option import OptionSpec


class EngineDefinition:
    """The attributes that a subclass of `SimpleEngine` sets. Only the first three are required.

    Each command is a shell script that runs next to the database, with ``-e`` and ``-o pipefail``. It MUST
    exit with a status other than 0 if it fails.
    """

    #: the value of ``--engine``, and the name of the entry point
    name: str = ""
    #: prints a dump of all data on standard output
    dump_command: str = ""
    #: replaces all data with that of the dump in the file ``$1``
    load_command: str = ""
    #: Succeeds if the file ``$1`` is a valid dump, and changes neither the file nor the server. It runs
    #: in each backup and before each load, and enables ``verify``.
    check_command: str = ""
    #: succeeds if the server is healthy; enables ``triage``
    health_command: str = ""
    #: whether a load that fails or is killed always leaves either all old or all new data
    is_atomic: bool = False
    #: Options of the engine. The commands find each in the variable with its name in upper case. A secret is
    #: not exported, and `check_command` does not get it.
    variables: tuple[OptionSpec, ...] = ()
    #: the name of the dump in the repository, and of the file ``$1``
    dump_file: str = "dump"
    #: what the last 512 bytes of every complete dump contain, if the format has such a marker
    end_marker: bytes = b""
