"""Which failures of a command prefix are refused, and what is suggested instead."""

from __future__ import annotations

import shlex

import pytest

from hasteward.domain.hosts.prefix_faults import Symptom, Trial, explain

PASSWORD = Trial(Symptom.ENDED, 1, "sudo: a password is required")
NO_LOGIN = Trial(Symptom.ENDED, 1, "This account is currently not available.")
CHANGED = Trial(Symptom.ARGUMENTS_CHANGED)


@pytest.mark.parametrize(
    ("prefix", "trial", "hint"),
    [
        ("docker exec -i db su postgres -c", CHANGED, "use --via 'docker exec -u postgres -i db'"),
        ("ssh db1 sudo su - dba -c", CHANGED, "use --via 'ssh db1 sudo runuser -u dba --'"),
        ("su -c", CHANGED, "use --via 'runuser -u root --'"),
        ("runuser -u dba env A=b", CHANGED, "use --via 'runuser -u dba -- env A=b'"),
        ("docker exec -i db bash -lc", CHANGED, r'''"docker exec -i db bash -lc 'exec \"\$@\"' sh"'''),
        ("sudo docker exec -u dba -i db", PASSWORD, ": ACCOUNT ALL=(root) NOPASSWD: /usr/bin/docker"),
        ("sudo --user=dba A=b /opt/run", PASSWORD, ": ACCOUNT ALL=(dba) NOPASSWD: /opt/run"),
        ("sudo -u dba --", PASSWORD, "omit sudo: --via ''"),
        ("ssh -p 2 -l dba db1", NO_LOGIN, "--via 'ssh -p 2 ADMIN@db1 sudo -u dba'"),
        ("ssh ssh://dba@db1:2", NO_LOGIN, "--via 'ssh ssh://ADMIN@db1:2 sudo -u dba'"),
        ("ssh db1", Trial(Symptom.ENDED, 1), "--via 'ssh ADMIN@db1 sudo -u ACCOUNT'"),
        ("ssh me@db1 sudo -u dba", NO_LOGIN, "--via 'ssh ADMIN@db1 sudo -u dba'"),
        ("docker exec -it db", Trial(Symptom.ENDED, 1, "the input device is not a TTY"), "needs -T"),
        (
            "docker exec -i db",
            Trial(Symptom.ENDED, 127, 'exec: "sh": executable file not found in $PATH'),
            'must run its arguments as "$@"',
        ),
    ],
)
def test_the_hint_fits_the_prefix(prefix: str, trial: Trial, hint: str) -> None:
    error = explain(shlex.split(prefix), trial)

    assert error is not None
    assert error.hint.endswith(hint)


@pytest.mark.parametrize(
    ("prefix", "status", "output"),
    [
        ("ssh db1", 255, "Connection refused"),
        ("ssh db1 su dba -c", 255, "Connection refused"),
        ("ssh db1", 137, ""),
        ("ssh db1 docker exec -i db", 1, "container db is not running"),
        ("ssh db1 dokcer exec -i db", 127, "sh: 1: dokcer: not found"),
        ("sudo docker exec -i db", 1, "sudo: unable to resolve host\nNo such container: db"),
        ("runuser -u dba -- docker exec -i db", 1, "No such container: db"),
        ("""su dba -c 'exec "$0" "$@"' --""", 1, "su: cannot open session"),
        ("env SHELL=/bin/su flock -n /lock", 1, ""),
    ],
)
def test_other_failures_keep_their_own_error(prefix: str, status: int, output: str) -> None:
    assert explain(shlex.split(prefix), Trial(Symptom.ENDED, status, output)) is None


@pytest.mark.parametrize("rest", ["su dba -c", "sudo -u dba", "ssh db1", "wrapper"])
@pytest.mark.parametrize("password", ["plum-7741", "otter"])
def test_no_error_shows_a_password_of_the_prefix(rest: str, password: str) -> None:
    trial = Trial(Symptom.ENDED, 0, f"{password}: a password is required")

    error = explain(["env", f"SSHPASS={password}", *rest.split()], trial)

    assert error is not None
    assert password not in error.message + error.hint
    assert "***" in error.message + error.hint
