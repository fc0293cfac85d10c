"""Run hasteward's commands from a program of your own: make a request, and pass it to `run`.

```python
from hasteward.app import front

repository = front.RepositoryRequest("/backups", front.PasswordFile("password"))
print(front.run(front.BackupsRequest(repository)).result())
```

A result is a dataclass with the fields of the command's JSON answer, in snake_case.

Only ``serve`` and the commands for the timer and for containers have no request here: theirs are made of
internal objects.
"""

from hasteward.facade import Facade

# The public names are listed in front.pyi.
_facade = Facade(__name__, __file__)
__getattr__ = _facade.load
__dir__ = _facade.names
__all__ = _facade.names()  # noqa: PLE0605 - a list
