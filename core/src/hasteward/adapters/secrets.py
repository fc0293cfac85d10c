"""Hide secrets in text, without giving them away by doing so."""

from __future__ import annotations

import contextlib
import json
import re
import sys
from collections.abc import Iterable
from pathlib import Path

from hasteward.domain.saved import without_passwords

#: hiding shorter values would hide parts of any word
SHORTEST = 4
#: what may also be a word, a name or a number in a message
_PLAIN = re.compile(r"[A-Za-z0-9_.-]{1,32}")
#: where a value is shown as a secret: alone on its line, or assigned to a name for one
_SHOWN = (
    r"(?m)(^[ \t]*(?={0}[ \t]*$)"
    r"""|(?i:pass\w*|pwd|secret\w*|token|key)(?:=|["']: ?)["']?){0}(?![\w.-])"""
)


class Secrets:
    """Replaces secrets with ``***``.

    ``1 *** was saved`` would tell that the password is "backup". So a secret that is also one of our own
    words, or a name that the run prints anyway, is hidden only where it is shown as a secret.
    """

    def __init__(self, secrets: Iterable[str] = ()) -> None:
        self._secrets: tuple[str, ...] = ()
        self._names = ""
        self._words: set[str] = set()
        #: for a secret, the number of modules when it was last looked for in ours
        self._searched: dict[str, int] = {}
        for secret in secrets:
            self.hide(secret)

    def __repr__(self) -> str:
        return f"{type(self).__name__}({len(self._secrets)} secrets)"

    def hide(self, secret: str) -> None:
        """Hide this value from now on, also in its JSON form."""
        if len(secret) >= SHORTEST:
            # the longest first, or a secret that contains another would be hidden only in part
            forms = {*self._secrets, secret, json.dumps(secret)[1:-1]}
            self._secrets = tuple(sorted(forms, key=len, reverse=True))

    def show(self, *names: str) -> None:
        """These are no secrets, such as the name of the cluster."""
        self._names += "".join(f"{name}\n" for name in names)

    def __call__(self, text: str) -> str:
        """The text without secrets, and without the passwords of URLs."""
        for secret in self._secrets:
            if secret not in text:
                continue
            if self._is_word(secret):
                text = re.sub(_SHOWN.format(re.escape(secret)), r"\1***", text)
            else:
                text = text.replace(secret, "***")
        return without_passwords(text)

    def _is_word(self, secret: str) -> bool:
        if not _PLAIN.fullmatch(secret):
            return False
        # a sentence can only come from a module that is loaded
        if secret not in self._words and self._searched.get(secret) != len(sys.modules):
            self._searched[secret] = len(sys.modules)
            if _in_our_modules(secret.encode()):
                self._words.add(secret)
        return secret in self._words or secret in self._names


def _in_our_modules(word: bytes) -> bool:
    for name, module in sys.modules.copy().items():
        if name.startswith("hasteward") and (file := getattr(module, "__file__", None)):
            with contextlib.suppress(OSError):
                if word in Path(file).read_bytes():
                    return True
    return False
