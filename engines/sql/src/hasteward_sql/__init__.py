"""Dump and restore of SQL servers, shared by the engines. It knows servers, not operators or pods.

This module is the facade of what the families share. `mysql` and `postgresql` are those of the families.
"""

from hasteward.facade import Facade

# The names are listed in __init__.pyi, and each is loaded on its first use.
_facade = Facade(__name__, __file__)
__getattr__ = _facade.load
__all__ = _facade.names()  # noqa: PLE0605 - a list
