"""Convert restic's exit codes and messages to domain errors."""

from __future__ import annotations

import re
import signal
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from hasteward.adapters.location import command_for, local_path, redact_location, restic_command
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
from hasteward.domain.suggestion import Hint
from hasteward_restic.disk import disk_of

# restic's exit statuses
_NO_REPOSITORY = 10
_LOCKED = 11
_WRONG_PASSWORD = 12
_NO_KEY = "Fatal: wrong password or no key found"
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
_OUTSIDE_REPOSITORY = re.compile("restic-temp-pack|target directory")
_NO_FOLDER = re.compile(r"-tmp-\d+: no such file")
_RETRYING = re.compile(r"^.* returned error, retrying after [^:]*: (.*)$", re.MULTILINE)
#: the file whose request is retried, ``data/3f5a…``
_RETRIED = re.compile(r"(?:<|\\u003c)(\w+/[0-9a-f]+).* returned error, retrying")
#: a frame of a Go stack trace: the function, and below it the file and line
_STACK_FRAME = re.compile(r"^.*\n\t\S+:\d+.*$", re.MULTILINE)
_CRASH = re.compile(r"^(?:panic|fatal error): .*", re.MULTILINE)
_NO_SESSION = re.compile("unable to start the sftp session|error talking HTTP to rclone")
_TRANSPORT_ERROR = re.compile(r"^(?:subprocess )?((?:ssh|rclone): (?!Connection closed).+)", re.MULTILINE)
_CACHE = "unable to open cache"
#: ``Ignoring "3f5a…": failed to load snapshot 3f5a…: LoadRaw(<snapshot/3f5a…>): invalid data returned``
_SKIPPED_SNAPSHOT = re.compile(r'^Ignoring "([0-9a-f]{64})": (failed to load snapshot .*)', re.MULTILINE)
_NO_SUCH_FILE = re.compile(r"no such file|n[o']t exist|NoSuchKey|not ?found|\b404\b", re.IGNORECASE)
_READ_OF_DATA = re.compile(r"ReadFull\(<data/[0-9a-f]+>\): (.*)")
_HELD_BY = re.compile(r"already locked (exclusively )?by (.*)")


@dataclass(frozen=True, slots=True)
class ResticExit:
    """How restic has ended: exit status (negative for a signal), stdout, and the end of stderr."""

    status: int
    stdout: bytes
    stderr: str

    def reason(self) -> str:
        """Return restic's error message in one line, without its prefixes."""
        from hasteward_restic.messages import (
            ErrorMessage,
            ExitErrorMessage,
            find_message,
            find_messages,
        )

        exit_error = find_message(ExitErrorMessage, self.stderr)
        if exit_error is None:
            return _plain_reason(self.stderr)
        reason = _first_line(exit_error.message)
        if "context canceled" in reason:
            # restic's way to say that another part of it failed first, which it has reported
            earlier = find_messages(ErrorMessage, self.stderr)
            return _first_line(earlier[0].error.message) if earlier else reason
        return reason

    @property
    def wrong_password(self) -> bool:
        """Whether the password is wrong. Restic 0.17.0 has no status for that, only a message."""
        return self.status == _WRONG_PASSWORD or (self.status == 1 and _NO_KEY in self.stderr.splitlines())

    @property
    def cache_unread(self) -> bool:
        """Whether restic failed because of its cache, before it did anything."""
        return self.status != 0 and _CACHE in self.stderr

    @property
    def last_retry(self) -> str:
        """The last error of the backend while restic was retrying."""
        reasons: list[str] = _RETRYING.findall(self.stderr)
        return reasons[-1] if reasons else ""

    @property
    def lasting_rejection(self) -> str:
        """The store's answer if it keeps rejecting the credentials, so that retrying is futile; otherwise "".

        One request must have been rejected `_REJECTIONS` times since the last successful retry, because
        temporary credentials that have merely expired are renewed sooner.
        """
        since_last_success = self.stderr.rpartition(_RETRY_SUCCEEDED)[2]
        rejections: Counter[str] = Counter()
        request = ""
        for line in since_last_success.splitlines():
            # The answers of Azure and Google continue on the following lines.
            answer = line
            if failed := _FAILED_REQUEST.search(line):
                request, answer = failed.groups()
            # A plain "denied" counts only for the file `config`. Other requests may be denied even
            # to valid credentials, as in an append-only repository.
            cannot_open = "config" in request and _DENIED.search(answer) and not UNREACHABLE.search(answer)
            if request and (cannot_open or REJECTED.search(answer)):
                rejections[request] += 1
                if rejections[request] == _REJECTIONS:
                    return answer
                request = ""  # count an answer of several lines only once
        return ""


def _plain_reason(stderr: str) -> str:
    """Return the error in restic's non-JSON stderr: a Go panic, or else the last message."""
    if crash := _CRASH.search(stderr):
        return crash[0]
    lines = [line for line in _STACK_FRAME.sub("", stderr).splitlines() if line.strip()]
    if not lines:
        return ""
    # A fatal error may be followed by more lines, which explain it.
    fatal = [line for line in lines if line.startswith("Fatal: ")]
    reason = fatal[-1] if fatal else lines[-1]
    # When one part of restic fails, the other parts report only that they were canceled.
    causes = [line for line in lines if "context canceled" not in line]
    if causes and "context canceled" in reason:
        reason = causes[-1]
    return _first_line(reason)


def _first_line(text: str) -> str:
    """Return the first non-empty line, without "Fatal: ". A Go stack trace may follow that line."""
    for line in text.splitlines():
        if line.strip():
            return line.strip().replace("Fatal: ", "")
    return ""


class Retries:
    """Reports why restic is retrying. Each reason is reported once for all processes."""

    def __init__(self) -> None:
        #: called with each new reason; set by whoever wants to know of retries
        self.tell: Callable[[str], None] = lambda _: None
        #: called with a message when a command begins to wait for another process's lock
        self.on_lock_wait: Callable[[str], None] = lambda _: None
        self._reported: set[str] = set()

    def heard(self, reason: str) -> None:
        """Pass restic's reason for a retry to `tell`, unless it was passed before."""
        if reason not in self._reported:
            self._reported.add(reason)
            self.tell(reason)


class Redactor(Secrets):
    """Removes secrets from text of restic, a backend or a library."""


def failure(
    outcome: ResticExit, *, doing: str, location: str, redact: Redactor, named: Sequence[str] = ()
) -> HastewardError:
    """Return the domain error for a failed restic command.

    `doing` describes the action, for the message. `named` are the flags that select the repository, for
    commands in hints.
    """
    if answer := outcome.lasting_rejection:
        return _credentials_error(doing, redact(answer))
    return _error_from_status(outcome, doing=doing, location=location, redact=redact, named=named)


def _error_from_status(
    outcome: ResticExit, *, doing: str, location: str, redact: Redactor, named: Sequence[str]
) -> HastewardError:
    """Return the error for restic's exit status or, if the status is unspecific, for its message."""
    where = redact_location(location)
    reason = redact(_reason_with_transport_error(outcome))
    match outcome.status:
        case code if code == _NO_REPOSITORY:
            return RepositoryMissing(
                f"there is no restic repository at {where}", hint=_create_hint(location, named)
            )
        case code if code == _LOCKED:
            from hasteward_restic.messages import ExitErrorMessage, find_message

            exit_error = find_message(ExitErrorMessage, outcome.stderr)
            holder = _HELD_BY.search(exit_error.message if exit_error else outcome.stderr)
            by = f" by {redact(holder[2])}" if holder else ""
            if holder and holder[1]:
                by += ", probably for a prune or a check"
            return RepositoryLocked(
                f"the repository at {where} is locked{by}",
                hint="a prune needs the repository to itself, so run this again when the other command has"
                " ended, or wait longer with --retry-lock SECONDS; the lock of a killed command expires"
                " after 30 minutes\n" + _unlock_hint(location, named),
            )
        case _ if outcome.wrong_password:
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
            f"{doing} failed: restic cannot read its cache: {reason}",
            hint="remove restic's cache (RESTIC_CACHE_DIR, else ~/.cache/restic) and run it again;"
            " the cache only contains copies of the repository's files",
            code="restic.cache",
        )
    message = f"{doing} failed: {reason or f'restic exited with {outcome.status}'}"
    if "invalid lock file" in reason:
        return RunFailed(message, hint=_unlock_hint(location, named), code="restic.failed")
    if _FULL.search(reason):
        return _storage_full_error(message, location, named)
    return (
        index_missing(message, location, named)
        or data_missing(message, location, named)
        or _error_from_message(message, reason, doing)
    )


def skipped_snapshots(stderr: str) -> list[str]:
    """Return the ids of the snapshots that restic has left out of a listing, which it ends with status 0.

    A file that is gone does not count: a prune may have removed it during the listing.
    """
    skipped = _SKIPPED_SNAPSHOT.findall(stderr)
    return sorted({snapshot_id for snapshot_id, why in skipped if not _NO_SUCH_FILE.search(why)})


def _unlock_hint(location: str, named: Sequence[str]) -> str:
    return Hint(
        "to remove the lock now, first make sure that every backup, copy and prune of this repository has"
        " ended, on all hosts and in all containers; then: ",
        restic_command(location, named, "unlock", "--remove-all"),
    )


def _reason_with_transport_error(outcome: ResticExit) -> str:
    """Return restic's error message, followed by the last error of ssh or rclone if they failed to start.

    Restic itself only says that the session has not started, not why.
    """
    reason = outcome.reason()
    if _NO_SESSION.search(outcome.stderr):
        transport_errors = _TRANSPORT_ERROR.findall(outcome.stderr)
        if transport_errors:
            return f"{reason}; {transport_errors[-1].strip()}"
    return reason


def _credentials_error(doing: str, answer: str) -> HastewardError:
    return PermissionDenied(
        f"{doing} failed: the store rejects the credentials: {answer}",
        hint="check the backend's credentials: a key or secret may have been rotated, or may have expired",
        code="restic.denied",
    )


def _storage_full_error(message: str, location: str, named: Sequence[str]) -> HastewardError:
    """Return the error for a lack of space. Its hint depends on which storage is full."""
    disk = disk_of(location)
    prune = command_for(location, named, "prune", "--dry-run")
    otherwise = (
        "if that frees too little: enlarge the storage (gives up nothing), prune with lower --keep options"
        " (gives up old backups), or use another repository (starts without history)"
    )
    if _OUTSIDE_REPOSITORY.search(message) and not (disk and disk.is_tight()):
        hint = "free some space at that path, which is not in the repository; TMPDIR moves temporary files"
    elif disk:
        hint = Hint(
            "see what a prune would remove (add your --keep options, if any): ", prune, "\n", otherwise
        )
    else:
        hint = Hint(
            "a prune needs some space on the server for its lock and a new index. To see what it would"
            " remove: ",
            prune,
            "\n",
            otherwise,
        )
    return RunFailed(message, hint=hint, code="restic.full")


def is_repository_full(error: HastewardError) -> bool:
    """Return whether the error is a lack of space in the repository, and not in ``TMPDIR`` or a target."""
    return error.code == "restic.full" and not _OUTSIDE_REPOSITORY.search(error.message)


def index_missing(message: str, location: str, named: Sequence[str]) -> HastewardError | None:
    """Return an error that explains a failure by an unfinished index rebuild; None if there is no rebuild.

    Without this explanation, the failure would look like damage.
    """
    disk = disk_of(location)
    if not disk or not disk.may_lack_index():
        return None
    return DependencyError(
        f"{message}; a prune has not finished rebuilding the index",
        hint=command_for(location, named, "prune", "--rebuild-index"),
        code="repository.index",
    )


def data_missing(message: str, location: str, named: Sequence[str]) -> HastewardError | None:
    """Return the error for a file of data that the repository lacks; None if `message` is not about that."""
    read = _READ_OF_DATA.search(message)
    if not (read and _NO_SUCH_FILE.search(read[1])):
        return None
    return RunFailed(
        message,
        hint="the repository lacks a file of this backup; a prune may just have moved it, so try once more;"
        " to find all backups that need it: " + command_for(location, named, "check"),
        code="restic.failed",
    )


def _error_from_message(message: str, reason: str, doing: str) -> HastewardError:
    """Return the error for exit status 1, classified by restic's message.

    That status can mean anything; only the message shows whether the backend was the cause.
    """
    if REJECTED.search(reason):
        return _credentials_error(doing, reason)
    if _DENIED.search(reason):
        return PermissionDenied(
            message,
            hint="check the backend's credentials and their privileges on the repository",
            code="restic.denied",
        )
    if UNREACHABLE.search(reason):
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
    """Return the error for a restic that was stopped because it made no progress.

    If restic was retrying because of rejected credentials or a full disk, the error reports that instead.
    """
    if REJECTED.search(outcome.last_retry) and _RETRY_SUCCEEDED not in outcome.stderr:
        return _credentials_error(doing, redact(outcome.last_retry))
    disk = disk_of(location) if location else None
    reason = redact(outcome.last_retry)
    # restic keeps retrying instead of failing if a quota is exceeded, or a new folder does not fit
    if location and _FULL.search(reason):
        return _storage_full_error(f"{doing} failed: {reason}", location, named)
    if disk and _NO_FOLDER.search(reason) and disk.is_tight():
        return _storage_full_error(f"{doing} failed: no space left for a folder: {reason}", location, named)
    details = ""
    if retried_files := _RETRIED.findall(outcome.stderr):
        details += f": {retried_files[-1]}"
    if reason:
        details += f": {reason}"
    return DependencyError(
        f"restic made no progress for {seconds:g} s while {doing}{details}",
        hint="check that the repository can be reached from here and is not overloaded",
        code="restic.stalled",
    )


def _create_hint(location: str, named: Sequence[str]) -> str:
    """Return the hint for a missing repository: check the volume or location first, then create it."""
    path = local_path(location)
    create = Hint("create it: ", command_for(location, named, "init"))
    if path is not None and not path.is_dir():
        return "the directory does not exist: is the volume mounted? if it is, " + create
    return "if there were backups, check the location and its volume or bucket; if not, " + create


def _signal_name(number: int) -> str:
    try:
        return signal.Signals(number).name
    except ValueError:
        return f"signal {number}"
