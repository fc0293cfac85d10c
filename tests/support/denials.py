"""Fails a test in which a lab's RBAC denies a request of one of our accounts, unless the test expects it.

The product goes on after many a denial, more slowly or knowing less, so no other assertion would notice that
a shipped role lacks a permission. A 403 that a test injects as a fault does not count.

A test names what it expects: `@pytest.mark.denied("hasteward-view", "get pods/exec", "get pods/log")`.
A mark with only the account allows every denial of that account.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from tempfile import NamedTemporaryFile
from typing import IO

import pytest

_OUR_ACCOUNTS = "hasteward"


@dataclass(frozen=True)
class Denial:
    """A denied request, such as "get pods/exec", and the name of the service account that sent it."""

    account: str
    request: str

    def is_expected_by(self, mark: pytest.Mark) -> bool:
        account, *requests = mark.args
        return self.account == account and (not requests or self.request in requests)


class DenialLog:
    """The file to which every lab appends the audit records of its denials."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file

    def take(self) -> Counter[Denial]:
        """Count the denials of our accounts since the last call."""
        denials: Counter[Denial] = Counter()
        for line in self._file.readlines():
            record = json.loads(line)
            account = record["user"].rpartition(":")[2]
            resource = f"{record['resource']}/{record['subresource']}".removesuffix("/")
            if account.startswith(_OUR_ACCOUNTS):
                denials[Denial(account, f"{record['verb']} {resource}")] += 1
        return denials

    def require_expected(self, marks: Iterable[pytest.Mark]) -> None:
        """Fail if there was a denial since the last call that none of the marks expects."""
        expected = list(marks)
        lines = [
            f"{denial.account} may not {denial.request} ({count} times)"
            for denial, count in self.take().items()
            if not any(denial.is_expected_by(mark) for mark in expected)
        ]
        if lines:
            advice = "grant it in deploy/, or expect it with the mark `denied`"
            pytest.fail(f"{'; '.join(lines)}: {advice}", pytrace=False)


@contextmanager
def log_of_all_labs() -> Iterator[DenialLog]:
    """Collect the denials of every lab that this process, or a child of it, starts from now on."""
    with NamedTemporaryFile(prefix="denials-") as file, pytest.MonkeyPatch.context() as patch:
        # The name does not start with HASTEWARD_, which the product would take for one of its settings.
        patch.setenv("LAB_DENIALS_FILE", file.name)
        yield DenialLog(file)
