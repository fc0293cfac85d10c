"""Backup and restore for MySQL and MariaDB.

A dump has one group of sections per schema. A schema is restored beside the live schema, and its tables are
then swapped in with RENAME TABLE.
"""

import importlib

from hasteward.facade import Facade

# The names are listed in __init__.pyi. They are loaded lazily: a backup needs none of the restore's modules.
_facade = Facade(__name__, __file__)
__getattr__ = _facade.load
__all__ = _facade.names()  # noqa: PLE0605 - a list

# These functions are named like their packages. Python sets a package on its parent when it first imports it,
# which would hide the function. So that is done now, and taken back.
for _name in ("dump", "export", "restore"):
    importlib.import_module(f"{__name__}.{_name}")
    globals().pop(_name, None)
