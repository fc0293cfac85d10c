"""How messages name the target behind ``--via``."""

from __future__ import annotations

import shlex

import pytest

from hasteward import HostRef
from hasteward.domain.hosts.prefix import (
    command_line,
    has_sudo_shell,
    host_name,
    is_place,
    is_this_machine,
    keeps_pipes,
    local_path_variable,
    place_name,
    stays_here,
)


@pytest.mark.parametrize(
    ("prefix", "name"),
    [
        ("docker exec -i shop-db", "shop-db"),
        ("sudo docker compose exec -T -u dba --env A=b db", "db"),
        ("/usr/bin/ssh -T -o BatchMode=yes -i key joe@db1 sudo -u dba", "db1"),
        ("ssh db1 podman exec -i shop-db", "shop-db on db1"),
        ("sudo -u dba", "sudo -u dba"),
        ("env SOCKET=/run/a PORT=5432 PATH=/opt/bin:/bin", "env SOCKET=/run/a …"),
        ("env PGPASSWORD=x", "env …"),
        ("env MYSQL_PWD=x sudo -u dba", "env …"),
        ("", ""),
        ("ssh db1 -p", "db1"),
        ("ssh -p", "ssh -p"),
        ("ssh joe@corp@db1", "db1"),
        ("runuser -u dba --", "runuser -u dba --"),
        ("runuser -u dba -- sh", "runuser -u …"),
        ("sudo -u dba -i", "sudo -u …"),
    ],
)
def test_a_place_is_named_by_its_container_or_host(prefix: str, name: str) -> None:
    assert place_name(prefix.split()) == name


def test_the_shortened_name_in_an_older_backup_still_means_its_prefix() -> None:
    assert is_place("runuser -u …", ["runuser", "-u", "dba", "--"])
    assert not is_place("runuser -u web --", ["runuser", "-u", "dba", "--"])


@pytest.mark.parametrize(
    ("prefix", "name"),
    [
        ("", "web-1"),
        ("docker exec -i shop", "web-1"),
        ("ssh -p 2222 admin@DB1.example.org docker exec -i shop", "db1"),
        ("ssh ssh://admin@db_2:2222", "db-2"),
        ("ssh joe@corp@db1", "db1"),
        ("ssh ssh://db1", "db1"),
        ("ssh 192.0.2.7", "192-0-2-7"),
        ("ssh 2001:db8::7", "2001-db8-7"),
        (f"ssh {'a' * 62}-b", "a" * 62),
        (f"ssh {'a' * 64}", "a" * 63),
    ],
)
def test_without_kubernetes_the_namespace_is_the_name_of_the_host(prefix: str, name: str) -> None:
    assert host_name(prefix.split(), "Web-1.example.org") == name


def test_only_ssh_and_exec_lead_away_from_this_machine() -> None:
    prefixes = ("", "sudo -u dba", "ssh db1", "docker exec -i db")

    assert [stays_here(prefix.split()) for prefix in prefixes] == [True, True, False, False]


def test_only_ssh_needs_quoted_words() -> None:
    assert command_line(["sudo"], ["a b"]) == ["sudo", "a b"]
    assert command_line(["/bin/ssh", "db"], ["a b"]) == ["/bin/ssh", "db", "'a b'"]


@pytest.mark.parametrize(
    ("prefix", "expected"),
    [
        ("", True),
        ("sudo -u dba", True),
        ("sudo docker compose exec -T db", True),
        ("docker -H ssh://db1 exec -i db", False),
        ("ssh db1 docker exec -i db", False),
    ],
)
def test_only_sudo_and_local_containers_surely_lead_to_this_machine(prefix: str, expected: bool) -> None:
    assert is_this_machine(prefix.split()) is expected


def test_a_prefix_of_three_words_is_never_shortened() -> None:
    assert is_place("nice -n 5", ["nice", "-n", "5"])
    assert not is_place("sudo -u …", ["sudo", "-u", "dba"])


@pytest.mark.parametrize(
    "prefix",
    [
        "",
        "env",
        "env -i -u TZ A=b 'B=two words' C=",
        "sudo",
        "sudo -u postgres",
        "sudo -nHu postgres -g dba A=b",
        "sudo -upostgres",
        "sudo -u ssh",
        "sudo --user=x --non-interactive --preserve-env=A",
        "env A=b sudo -n -u x --",
        "runuser -u x --",
        "/usr/bin/sudo /usr/sbin/runuser --user x -g y -- /usr/bin/env TMPDIR=/srv",
    ],
)
def test_env_sudo_and_runuser_keep_the_pipes(prefix: str) -> None:
    assert keeps_pipes(shlex.split(prefix))


@pytest.mark.parametrize(
    "prefix",
    [
        "ssh db1",
        "ssh db1 sudo -u x",
        "env X=1 ssh host",
        "env X=1 remote",
        "env 'X=1' ''",
        "env -S 'ssh host'",
        "'env A=b'",
        "sudo docker exec -i db",
        "sudo -u x ssh h",
        "sudo -ux remote",
        "sudo -uu remote",
        "sudo -ug remote",
        "sudo -u",
        "sudo -i -u x",
        "sudo -iu x",
        "sudo -s",
        "sudo -S",
        "sudo -h db1",
        "sudo -- -u x",
        "runuser x",
        "runuser -l x -c",
        "runuser -u x --pty --",
        "./sudo -u x",
        "/usr/bin/pseudosudo",
        "doas -u x",
        "nice",
    ],
)
def test_any_other_word_may_lead_elsewhere(prefix: str) -> None:
    assert not keeps_pipes(shlex.split(prefix))


@pytest.mark.parametrize(
    ("prefix", "has_shell"),
    [
        ("sudo -i -u x", True),
        ("/usr/bin/sudo -niu x", True),
        ("sudo -u x -s", True),
        ("ssh db1 'sudo --user=x --login'", True),
        ("sudo -uis", False),
        ("sudo -u x ssh -i key db1", False),
        ("sudo docker exec -i db", False),
        ("pseudosudo -i", False),
    ],
)
def test_a_shell_of_sudo_is_told_from_the_options_of_other_programs(prefix: str, has_shell: bool) -> None:
    assert has_sudo_shell(shlex.split(prefix)) is has_shell


@pytest.mark.parametrize(
    ("prefix", "path"),
    [
        ("sudo -u db env PATH=/a 'PATH=/my db:/bin'", "/my db:/bin"),
        ("env LD_LIBRARY_PATH=/lib", ""),
        ("ssh far env PATH=/opt/db", ""),
        ("docker exec -i -e PATH=/opt/db db", ""),
    ],
)
def test_only_a_path_of_this_machine_is_taken_from_a_prefix(prefix: str, path: str) -> None:
    assert local_path_variable(shlex.split(prefix)) == path


@pytest.mark.parametrize(
    ("prefix", "shown"),
    [
        ("runuser -u postgres --", "this host (as postgres)"),
        ("sudo -n -u my.sql", "this host (as my.sql)"),
        ("ssh db1 sudo -u postgres", "db1"),
    ],
)
def test_messages_name_a_prefix_that_only_switches_the_account_by_that_account(
    prefix: str, shown: str
) -> None:
    words = tuple(prefix.split())

    assert str(HostRef(words, place_name(words))) == shown
