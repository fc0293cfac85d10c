"""Passwords in configured commands."""

from __future__ import annotations

import shlex

import pytest

from hasteward.domain.hosts.command_secrets import masked_text, masked_words, secrets_in


@pytest.mark.parametrize(
    "template",
    [
        "env SSHPASS={} sshpass -e ssh -p 22 db1",
        "docker exec --env=MYSQL_PWD={} db",
        "/usr/bin/sshpass -p {} ssh -p 22 db1",
        "sshpass -p{} ssh db1",
        "kubectl --token {} exec db --",
        "mariadb-admin -uroot -p{} flush-logs",
        "mongosh -u admin -p {}",
        "docker exec db mongosh -u admin -p {}",
        "sh -c 'printf {} | sudo -S true'",
        "redis-cli -a {} save",
        "curl -H 'Authorization: {}' localhost",
        "sh -c 'echo {} | sudo -S true'",
        "sh -c 'sshpass -p{}'",
    ],
)
def test_only_the_secret_is_masked(template: str) -> None:
    command = template.format("plum")

    assert secrets_in(command) == secrets_in(shlex.split(command)) == {"plum"}
    assert masked_text(command) == template.format("***")


@pytest.mark.parametrize(
    "command",
    [
        "",
        "sudo -u me docker compose -pshop exec db",
        'ssh  mysql1 -p 2222 -o "PasswordAuthentication=no"',
        "env PGPASSFILE=/root/.pgpass psql --no-password shop",
        "sshpass -f /root/password ssh -p2222 db1",
        "sh -c 'ls /srv | wc; echo done'",
    ],
)
def test_a_command_without_secrets_stays_as_it_is(command: str) -> None:
    assert (secrets_in(command), masked_text(command)) == (set(), command)


def test_no_part_of_an_awkward_secret_is_left() -> None:
    assert masked_words(["env", "PGPASSWORD=two words\nmore"]) == ("env", "PGPASSWORD=***")
    assert masked_words(["sh", "-c", "sshpass -p a\\$b ssh"]) == ("sh", "-c", "***")
    assert masked_words(["psql", "postgres://me:plum@db"]) == ("psql", "postgres://me:***@db")
    assert masked_text("sshpass -p 'plum ssh") == "sshpass -p *** ssh"
    assert masked_text("sh -c 'echo -n plum | su'") == "sh -c 'echo -n *** | su'"


def test_a_secret_that_contains_another_secret_is_masked_whole() -> None:
    script = "sshpass -p plum ssh db1 redis-cli -a bigplum"

    assert masked_words(["sh", "-c", script]) == ("sh", "-c", "sshpass -p *** ssh db1 redis-cli -a ***")
