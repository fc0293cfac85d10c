"""Which settings a server accepts. Pure."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final

#: parameters that have outlived some of their values: the version that rejects those, and their spellings
_REMOVED_VALUES: Final = {
    "password_encryption": (14, re.compile(r"on|true|yes|1", re.IGNORECASE)),
    "standard_conforming_strings": (19, re.compile(r"of|f|n|0", re.IGNORECASE)),
}


@dataclass(frozen=True, slots=True)
class KnownParameters:
    """The `names` of all parameters in a server of the version `major`."""

    names: frozenset[str] = frozenset()
    major: int = 0

    def accepts(self, setting: str) -> bool:
        """Return whether the server has the parameter and the value of a ``name=value`` `setting`.

        A name with a dot always passes, because the server accepts any custom parameter.
        """
        name, _, value = setting.partition("=")
        if name in _REMOVED_VALUES:
            since, spelling = _REMOVED_VALUES[name]
            if self.major >= since and spelling.match(value):
                return False
        return "." in name or name in self.names
