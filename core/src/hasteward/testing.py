"""Test kit for engine authors: in-memory fakes of all ports on a virtual clock, and conformance tests. They
need no server and no root, and run in seconds.

Each fake passes the same contract tests as the adapter that it replaces. The conformance tests need pytest,
which the extra ``testing`` brings.

`ToyWorld` is a complete cluster of an imaginary database, with an engine that supports everything. Use it to
test an observer, or a program that calls `hasteward.app.front`.
"""

from hasteward.facade import Facade

# The public names are listed in testing.pyi. They are loaded lazily, because only some need pytest.
_facade = Facade(__name__, __file__)
__getattr__ = _facade.load
__dir__ = _facade.names
__all__ = _facade.names()  # noqa: PLE0605 - a list
