"""Hide secrets in text, without giving them away by doing so."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from functools import cache
from pathlib import Path

from hasteward.domain.text import without_passwords

#: Shorter secrets are not masked, because that would mask parts of any word.
SHORTEST = 4
#: a secret that could also be a word, a name or a number in a message
_WORD_LIKE = re.compile(r"[A-Za-z0-9_.-]{1,32}")
#: where a value appears as a secret: alone on its line, or after a name such as ``password=``
_LABELLED_VALUE = (
    r"(?m)(^[ \t]*(?={0}[ \t]*$)"
    r"""|(?i:pass\w*|pwd|secret\w*|token|key)(?:=|["']: ?)["']?){0}(?![\w.-])"""
)


class Secrets:
    """Replaces secrets with ``***``.

    ``1 *** was saved`` would reveal that the password is "backup". So if a secret is part of a common word of
    our messages, or of a name that the run prints anyway, it is masked only where it appears as a secret.
    """

    def __init__(self, secrets: Iterable[str] = ()) -> None:
        self._secrets: tuple[str, ...] = ()
        self._names = ""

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
        """Declare names that the run prints anyway, such as the name of the cluster.

        A secret that is part of such a name is not masked inside it, because the gap would give the secret
        away.
        """
        self._names += "".join(f"{name}\n" for name in names)

    def __call__(self, text: str) -> str:
        """Return `text` without the secrets, and without the passwords of URLs."""
        for secret in self._secrets:
            if secret not in text:
                continue
            if self._is_word(secret):
                text = re.sub(_LABELLED_VALUE.format(re.escape(secret)), r"\1***", text)
            else:
                text = text.replace(secret, "***")
        return without_passwords(text)

    def _is_word(self, secret: str) -> bool:
        """Whether the secret also occurs in ordinary output, where a mask would give it away."""
        if not _WORD_LIKE.fullmatch(secret):
            return False
        return secret in self._names or secret in _message_words()


@cache
def _message_words() -> str:
    """Return the common words of our messages as one text.

    The list need not be complete: a secret that is not in it is masked everywhere.
    """
    return Path(__file__).with_name("message_words.txt").read_text(encoding="utf-8")
