"""Convert restic's exit codes and messages to domain errors."""

from __future__ import annotations

import re
import signal
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from hasteward.adapters.restic.disk import disk_of
from hasteward.adapters.restic.location import command_for, local_path, redact_location
from hasteward.adapters.secrets import Secrets
from hasteward.domain.errors import (
    DependencyError,
    HastewardError,
    PermissionDenied,
    RepositoryLocked,
    RepositoryMissing,
    RunFailed,
    WrongPassword,
)

_NO_REPOSITORY, _LOCKED, _WRONG_PASSWORD = 10, 11, 12
_DENIED = re.compile(r"40[13] |Access ?Denied|Unauthorized|Forbidden|permission denied", re.IGNORECASE)
#: how stores say that they do not accept the credentials: S3, Azure, Google, B2, Swift, and any HTTP server
REJECTED = re.compile(
    r"signature we calculated|SignatureDoesNotMatch|Signature validation failed|InvalidAccessKeyId"
    r"|Access Key Id you provided|Malformed Access Key|The key '\w+' is not valid|account is disabled"
    r"|(Expired|Invalid)Token\b|provided token (has expired|is malformed)|security token included in"
    r"|AuthenticationFailed\b|InvalidAuthenticationInfo|failed to authenticate|invalid_client"
    r"|invalid_grant|Invalid Credentials|bad_auth_token|Authorization Failed|\b401:? Unauthorized|Error 401",
    re.IGNORECASE,
)
#: A request that is rejected this often, which takes about seven seconds, is given up. Temporary credentials
#: that have expired are renewed sooner.
_REJECTIONS = 4
#: ``Stat(<config/>) returned error, retrying after 1.2s: The request signature we calculated …``
_FAILED_REQUEST = re.compile(r"(\w+\(.*?\)) returned error, retrying after [^:]*: (.*)")
_RETRY_SUCCEEDED = "operation successful after"
#: messages of restic if the backend cannot be reached or does not answer
UNREACHABLE = re.compile(
    r"dial tcp|connection (refused|reset)|no such host|i/o timeout|network is unreachable|no route to host"
    r"|TLS handshake|x509:|\b50[0234] |context canceled|context deadline",
    re.IGNORECASE,
)
_FULL = re.compile(
    r"no space left|quota ?exceeded|StorageFull|insufficient storage|file too large|50[07] Insufficient",
    re.IGNORECASE,
)
#: files of restic that are not in the repository
_ELSEWHERE = re.compile("restic-temp-pack|target directory")
_NO_FOLDER = re.compile(r"-tmp-\d+: no such file")
_RETRYING = re.compile(r"^.* returned error, retrying after [^:]*: (.*)$", re.MULTILINE)
#: the file whose request is retried, ``data/3f5a…``
_RETRIED = re.compile(r"(?:<|\\u003c)(\w+/[0-9a-f]+).* returned error, retrying")
#: a frame of a Go stack trace: the function, and below it the file and line
_FRAME = re.compile(r"^.*\n\t\S+:\d+.*$", re.MULTILINE)
_CRASH = re.compile(r"^(?:panic|fatal error): .*", re.MULTILINE)
_NO_SESSION = re.compile("unable to start the sftp session|error talking HTTP to rclone")
_OF_PROGRAM = re.compile(r"^(?:subprocess )?((?:ssh|rclone): (?!Connection closed).+)", re.MULTILINE)
_CACHE = "unable to open cache"
_HELD_BY = re.compile(r"already locked (?:exclusively )?by (.*)")


@dataclass(frozen=True, slots=True)
class ResticExit:
    """How restic has ended: exit status (negative for a signal), stdout, and the end of stderr."""

    status: int
    stdout: bytes
    stderr: str

    def reason(self) -> str:
        """Restic's error message in one line, without its prefixes."""
        from hasteward.adapters.restic.messages import (
            ErrorMessage,
            ExitErrorMessage,
            find_message,
            find_messages,
        )

        said = find_message(ExitErrorMessage, self.stderr)
        if said is None:
            return _plain_reason(self.stderr)
        reason = _first_line(said.message)
        if "context canceled" in reason:
            # restic's way to say that another part of it failed first, which it has reported
            earlier = find_messages(ErrorMessage, self.stderr)
            return _first_line(earlier[0].error.message) if earlier else reason
        return reason

    @property
    def wrong_password(self) -> bool:
        """Whether the password is wrong."""
        return self.status == _WRONG_PASSWORD

    @property
    def cache_unread(self) -> bool:
        """Whether restic failed because of its cache, before it did anything."""
        return self.status != 0 and _CACHE in self.stderr

    @property
    def last_retry(self) -> str:
        """The last error of the backend while restic was retrying."""
        found: list[str] = _RETRYING.findall(self.stderr)
        return found[-1] if found else ""

    @property
    def lasting_rejection(self) -> str:
        """The store's answer if it keeps rejecting the credentials, otherwise ""."""
        since_last_success = self.stderr.rpartition(_RETRY_SUCCEEDED)[2]
        rejections: Counter[str] = Counter()
        request = ""
        for line in since_last_success.splitlines():
            # The answers of Azure and Google continue on the following lines.
            answer = line
            if failed := _FAILED_REQUEST.search(line):
                request, answer = failed.groups()
            # Other files may be denied to valid credentials, as in an append-only repository.
            cannot_open = "config" in request and _DENIED.search(answer) and not UNREACHABLE.search(answer)
            if request and (cannot_open or REJECTED.search(answer)):
                rejections[request] += 1
                if rejections[request] == _REJECTIONS:
                    return answer
                request = ""
        return ""


def _plain_reason(stderr: str) -> str:
    """The error in output that is not JSON: why Go has crashed, or the last message before a stack trace."""
    if crash := _CRASH.search(stderr):
        return crash[0]
    lines = [line for line in _FRAME.sub("", stderr).splitlines() if line.strip()]
    # a fatal error may have more lines, which explain it
    fatal = [line for line in lines if line.startswith("Fatal: ")]
    # the other parts of restic give up after the one that has failed
    causes = [line for line in lines if "context canceled" not in line]
    last = "".join((fatal or lines)[-1:])
    return _first_line(causes[-1] if causes and "context canceled" in last else last)


def _first_line(text: str) -> str:
    """The first line with a message; a Go stack trace may follow it."""
    line = next((line.strip() for line in text.splitlines() if line.strip()), "")
    return line.replace("Fatal: ", "")


class Retries:
    """Reports why restic is retrying. Each reason is reported once for all processes."""

    def __init__(self) -> None:
        self.tell: Callable[[str], None] = lambda _: None
        self._told: set[str] = set()

    def heard(self, reason: str) -> None:
        """Report a reason, unless it was reported before."""
        if reason not in self._told:
            self._told.add(reason)
            self.tell(reason)


class Redactor(Secrets):
    """Removes secrets from text of restic, a backend or a library."""


def failure(
    outcome: ResticExit, *, doing: str, location: str, redact: Redactor, named: Sequence[str] = ()
) -> HastewardError:
    """The error for a restic that failed. `named` are the flags that lead to the repository."""
    if answer := outcome.lasting_rejection:
        return _rejected(doing, redact(answer))
    return _by_status(outcome, doing=doing, location=location, redact=redact, named=named)


def _by_status(
    outcome: ResticExit, *, doing: str, location: str, redact: Redactor, named: Sequence[str]
) -> HastewardError:
    where = redact_location(location)
    # restic only says that the session has not started; ssh or rclone has said why
    said_before = _OF_PROGRAM.findall(outcome.stderr)[-1:] if _NO_SESSION.search(outcome.stderr) else []
    words = redact("; ".join((outcome.reason(), *map(str.strip, said_before))))
    match outcome.status:
        case code if code == _NO_REPOSITORY:
            return RepositoryMissing(
                f"there is no restic repository at {where}", hint=_create_hint(location, named)
            )
        case code if code == _LOCKED:
            from hasteward.adapters.restic.messages import ExitErrorMessage, find_message

            said = find_message(ExitErrorMessage, outcome.stderr)
            holder = _HELD_BY.search(said.message if said else outcome.stderr)
            by = f" by {redact(holder[1])}" if holder else ""
            return RepositoryLocked(
                f"the repository at {where} is locked{by}",
                hint="run it again when the other restic has ended; if that is dead, a run removes its lock"
                " once it is 30 minutes old; restic's `unlock --remove-all` does so sooner, but also removes"
                " the locks of running programs",
            )
        case code if code == _WRONG_PASSWORD:
            return WrongPassword(
                f"the password does not open the repository at {where}",
                hint="check RESTIC_PASSWORD or --restic-password against the repository",
            )
        case code if code < 0:
            return RunFailed(
                f"restic was killed by {_signal_name(-code)} while {doing}",
                hint="see the kernel log if it ran out of memory" if -code == signal.SIGKILL else "",
                code="restic.killed",
            )
    if outcome.cache_unread:
        return RunFailed(
            f"{doing} failed: restic cannot read its cache: {words}",
            hint="remove restic's cache (RESTIC_CACHE_DIR, else ~/.cache/restic) and run it again;"
            " the cache only contains copies of the repository's files",
            code="restic.cache",
        )
    message = f"{doing} failed: {words or f'restic exited with {outcome.status}'}"
    explain = _full if _FULL.search(words) else index_missing
    return explain(message, location, named) or _by_words(message, words, doing)


def _rejected(doing: str, answer: str) -> HastewardError:
    return PermissionDenied(
        f"{doing} failed: the store rejects the credentials: {answer}",
        hint="check the backend's credentials: a key or secret may have been rotated, or may have expired",
        code="restic.denied",
    )


def _full(message: str, location: str, named: Sequence[str]) -> HastewardError:
    disk, prune = disk_of(location), command_for(location, named, "prune", "--dry-run")
    otherwise = (
        "if that frees too little: enlarge the storage (gives up nothing), prune with lower --keep options"
        " (gives up old backups), or use another repository (starts without history)"
    )
    if _ELSEWHERE.search(message) and not (disk and disk.is_tight()):
        hint = "free some space at that path, which is not in the repository; TMPDIR moves temporary files"
    elif disk:
        hint = f"see what a prune would remove (add your --keep options, if any): {prune}\n{otherwise}"
    else:
        hint = (
            "a prune needs some space on the server for its lock and a new index. To see what it would"
            f" remove: {prune}\n{otherwise}"
        )
    return RunFailed(message, hint=hint, code="restic.full")


def index_missing(message: str, location: str, named: Sequence[str]) -> HastewardError | None:
    """The error for a failure while the index is being rebuilt, which would look like damage."""
    if not (disk := disk_of(location)) or not disk.may_lack_index():
        return None
    return DependencyError(
        f"{message}; a prune has not finished rebuilding the index",
        hint=command_for(location, named, "prune", "--rebuild-index"),
        code="repository.index",
    )


def _by_words(message: str, words: str, doing: str) -> HastewardError:
    """The error for exit code 1, which can mean anything; only the message tells whether the backend was the
    reason.
    """
    if REJECTED.search(words):
        return _rejected(doing, words)
    if _DENIED.search(words):
        return PermissionDenied(
            message,
            hint="check the backend's credentials and the rights on the repository",
            code="restic.denied",
        )
    if UNREACHABLE.search(words):
        return DependencyError(
            message, hint="check that the repository can be reached from here", code="restic.unreachable"
        )
    return RunFailed(message, code="restic.failed")


def stalled(
    outcome: ResticExit,
    *,
    doing: str,
    seconds: float,
    redact: Redactor,
    location: str = "",
    named: Sequence[str] = (),
) -> HastewardError:
    """The error for a restic that was ended because it made no progress."""
    if REJECTED.search(outcome.last_retry) and _RETRY_SUCCEEDED not in outcome.stderr:
        return _rejected(doing, redact(outcome.last_retry))
    if location and (disk := disk_of(location)) and (reason := redact(outcome.last_retry)):
        # restic retries over a quota, and if there is no room for the folder of a new file
        if _FULL.search(reason):
            return _full(f"{doing} failed: {reason}", location, named)
        if _NO_FOLDER.search(reason) and disk.is_tight():
            return _full(f"{doing} failed: no space left for a folder: {reason}", location, named)
    about = [*_RETRIED.findall(outcome.stderr)[-1:], redact(outcome.last_retry)]
    return DependencyError(
        ": ".join([f"restic made no progress for {seconds:g} s while {doing}", *filter(None, about)]),
        hint="check that the repository can be reached from here and is not overloaded",
        code="restic.stalled",
    )


def _create_hint(location: str, named: Sequence[str]) -> str:
    path = local_path(location)
    create = f"create it: {command_for(location, named, 'init')}"
    if path is not None and not path.is_dir():
        return f"the directory does not exist: is the volume mounted? if it is, {create}"
    return f"if there were backups, check the location and its volume or bucket; if not, {create}"


def _signal_name(number: int) -> str:
    try:
        return signal.Signals(number).name
    except ValueError:
        return f"signal {number}"
