"""Which failures of a command prefix are refused, and what is suggested instead."""

from __future__ import annotations

import shlex

import pytest

from hasteward_via.prefix_faults import Symptom, Trial, explain

PASSWORD = Trial(Symptom.ENDED, 1, "sudo: a password is required")
NO_LOGIN = Trial(Symptom.ENDED, 1, "This account is currently not available.")
CHANGED = Trial(Symptom.ARGUMENTS_CHANGED)


@pytest.mark.parametrize(
    ("prefix", "trial", "expected"),
    [
        (
            "su dba -c",
            CHANGED,
            (
                "via.one_word: the command prefix does not pass arguments on: su and the -c of a shell"
                " take a command as one word, and runuser needs -- before it: use --via 'runuser -u dba"
                " --'"
            ),
        ),
        (
            "autossh db1",
            CHANGED,
            (
                "via.arguments: the command prefix changes the arguments of its command: a script must"
                ' run its arguments as "$@"; a program that logs in like ssh must be called ssh, for'
                " example through a symbolic link"
            ),
        ),
        (
            "ssh db1",
            Trial(Symptom.INPUT_RAN),
            (
                "via.other_shell: the command prefix starts a shell that reads its input, instead of"
                ' the command: a script must run its arguments as "$@", and a start-up file such as'
                " ~/.bashrc may start another shell only for interactive logins"
            ),
        ),
        (
            "docker exec db",
            Trial(Symptom.NO_INPUT),
            (
                "via.no_input: the command prefix passes no input to its command: give -i to the exec"
                " of docker, podman or kubectl, and omit -n from ssh"
            ),
        ),
        (
            "ssh -tt db1",
            Trial(Symptom.TERMINAL),
            (
                "via.terminal: the command prefix asks for a terminal, which would change the data:"
                " omit -t, as in --via 'docker exec -i NAME'; docker compose exec needs -T"
            ),
        ),
        (
            "ssh dba@db1",
            Trial(Symptom.ENDED, 1, "Go\naway."),
            (
                "via.login_shell: the login shell on dba@db1 does not start sh (Go away.): give that"
                " account a login shell (usermod -s /bin/sh), or log in as another account: --via 'ssh"
                " ADMIN@db1 sudo -u dba'"
            ),
        ),
        (
            "true",
            Trial(Symptom.ENDED, 0),
            (
                "via.no_shell: the command prefix does not start sh (it has printed nothing): sh must"
                ' be installed where the prefix leads, and a script must run its arguments as "$@"'
            ),
        ),
        (
            "sudo -u dba",
            PASSWORD,
            (
                "via.sudo_refused: sudo refuses sh, through which every client program is started (a"
                " password is required): allow it in sudoers: ACCOUNT ALL=(dba) NOPASSWD: /bin/sh; or"
                " log in to the database with a password, and omit sudo: --via ''"
            ),
        ),
    ],
)
def test_each_fault_has_its_error(prefix: str, trial: Trial, expected: str) -> None:
    error = explain(shlex.split(prefix), trial)

    assert error is not None
    assert f"{error.code}: {error.message}: {error.hint}" == expected


def test_only_the_end_of_a_long_output_is_shown_without_any_part_of_a_secret() -> None:
    prefix = ["env", "A_PASSWORD=plum", "B_PASSWORD=a-plum-tree", "wrapper"]

    error = explain(prefix, Trial(Symptom.ENDED, 0, "x" * 1000 + " a-plum-tree"))

    assert error is not None
    assert error.message.endswith(f"({'x' * 296} ***)")


@pytest.mark.parametrize(
    ("prefix", "trial", "hint"),
    [
        ("docker exec -i db su postgres -c", CHANGED, "use --via 'docker exec -u postgres -i db'"),
        ("ssh db1 sudo su - dba -c", CHANGED, "use --via 'ssh db1 sudo runuser -u dba --'"),
        ("podman exec db su -s /bin/sh -c x dba me", CHANGED, "use --via 'podman exec -u dba db'"),
        ("kubectl exec db su dba", CHANGED, "use --via 'kubectl exec db runuser -u dba --'"),
        ("env 'A=b c' bash -l -c", CHANGED, r'''"env 'A=b c' bash -l -c 'exec \"\$@\"' sh"'''),
        ("tcsh -c", CHANGED, r'''use --via "sh -lc 'exec \"\$@\"' sh"'''),
        ("su -c", CHANGED, "use --via 'runuser -u root --'"),
        ("runuser -u dba env A=b", CHANGED, "use --via 'runuser -u dba -- env A=b'"),
        ("docker exec -i db bash -lc", CHANGED, r'''"docker exec -i db bash -lc 'exec \"\$@\"' sh"'''),
        ("sudo -n docker exec -u dba -i db", PASSWORD, ": ACCOUNT ALL=(root) NOPASSWD: /usr/bin/docker"),
        ("sudo --user=dba A=b /opt/run", PASSWORD, ": ACCOUNT ALL=(dba) NOPASSWD: /opt/run"),
        ("env A=~b sudo -u dba --", PASSWORD, "omit sudo: --via 'env A=~b'"),
        ("sudo -u dba --", PASSWORD, "omit sudo: --via ''"),
        *(
            ("sudo -u dba", Trial(Symptom.ENDED, 1, f"sudo-rs: {words}"), "omit sudo: --via ''")
            for words in (
                "interactive authentication is required",
                "A terminal is required to authenticate",
                "I'm sorry ada. I'm afraid I can't do that",
                "Sorry, user ada may not run sudo on db1.",
                "maximum 3 incorrect authentication attempts",
            )
        ),
        (
            "docker exec -it db",
            Trial(
                Symptom.ENDED,
                1,
                "cannot attach stdin to a TTY-enabled container because stdin is not a terminal",
            ),
            "needs -T",
        ),
        ("ssh -l dba -p 2 db1", NO_LOGIN, "--via 'ssh -p 2 ADMIN@db1 sudo -u dba'"),
        ("ssh ssh://dba@db1:2", NO_LOGIN, "--via 'ssh ssh://ADMIN@db1:2 sudo -u dba'"),
        ("ssh a@b@db1", NO_LOGIN, "--via 'ssh ADMIN@db1 sudo -u a@b'"),
        ("ssh db1", Trial(Symptom.ENDED, 128), "--via 'ssh ADMIN@db1 sudo -u ACCOUNT'"),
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
        ("ssh db1", 129, ""),
        ("sshpass -f file ssh db1", 5, "Permission denied, please try again."),
        ("tsh ssh db1", 1, "ERROR: failed to connect"),
        ("wrapper", 1, "sudo: a password is required"),
        ("wrapper", 1, "This account is currently not available."),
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
