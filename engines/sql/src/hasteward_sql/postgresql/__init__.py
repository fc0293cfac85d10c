"""Dumps and restores PostgreSQL servers.

Roles and databases are dumped as sections, each with a checked digest. They are restored beside the live
databases, and swapped in by renaming.

This package deals with database servers, not with operators. The engine decides which member to use, and
knows what the operator declares.
"""

from hasteward.facade import Facade

# The names are listed in __init__.pyi. They are loaded lazily: a backup needs none of the restore's modules.
_facade = Facade(__name__, __file__)
__getattr__ = _facade.load
__all__ = _facade.names()  # noqa: PLE0605 - a list
