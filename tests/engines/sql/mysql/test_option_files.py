"""Of a user's option files, only login, address and TLS reach the client programs."""

# ruff: noqa: S608 - names of ours

from __future__ import annotations

import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from urllib.parse import urlencode

import pytest

from hasteward import HostRef, Refused, RunFailed
from hasteward.streams.marks import READ_MARK
from hasteward_galera.facts import shell
from hasteward_kit.streams.wrapper import download_argv
from hasteward_sql.mysql.collect.client import FIND_PROGRAMS
from hasteward_sql.mysql.facts.login_options import LOGIN_OPTIONS, LoginOptions

from tests.engines.sql.mysql.support.mysql_kit import PROGRAMS, PROGRAMS_5_7, MySQL, needs_mysql
from tests.engines.standalone.support.standalone_kit import MariaDB, Steward, Watched, local

pytestmark = pytest.mark.servers

#: the clients' own names for their options of login, address, TLS and transport
LOGIN = re.compile(
    r"host|port|socket|protocol|bind-address|dns-srv-name|network-namespace"
    r"|password\d?|default-auth|plugin-dir|enable-cleartext-plugin|secure-auth|server-public-key-path"
    r"|get-server-public-key|oci-config-file|(plugin-)?authentication-.*"
    r"|ssl(-.*)?|tls-.*|compress|compression-algorithms|zstd-compression-level"
)
MARIADB_PROGRAMS = ("mariadb", "mariadb-dump", "mariadb-binlog")
MYSQL_PROGRAMS = ("mysql", "mysqldump", "mysqlbinlog")
RELEASES = {
    "MariaDB": [Path(shutil.which(name) or name) for name in MARIADB_PROGRAMS],
    "MariaDB 11.8": [PROGRAMS.parents[1] / "mariadb-11.8/bin" / name for name in MARIADB_PROGRAMS],
    "MySQL": [PROGRAMS / name for name in MYSQL_PROGRAMS],
    "MySQL 5.7": [PROGRAMS_5_7 / name for name in MYSQL_PROGRAMS],
}
#: what people have in their option files; the default schema is dropped
HABITS = """[mysql]
pager=less -SFX
database=shop
safe_updates
select-limit=1
show-warnings
auto-vertical-output
table
raw
force
[mysqldump]
routines
events
triggers
add-drop-table
hex-blob
lock-tables
"""
PASSWORD = "s3 #cret"
SHOP = rf"""
CREATE DATABASE shop; USE shop;
CREATE TABLE t (id INT PRIMARY KEY, note TEXT); INSERT INTO t VALUES (1, 'a\\b'), (2, 'c\nd');
CREATE TRIGGER noted BEFORE INSERT ON t FOR EACH ROW SET NEW.note = 'new';
CREATE VIEW v AS SELECT 'a\\_b\nc' AS text;
CREATE USER clerk; GRANT SELECT ON shop.* TO clerk; GRANT INSERT ON `shop\_%`.* TO clerk;
CREATE USER saver@localhost IDENTIFIED BY '{PASSWORD}'; GRANT ALL ON *.* TO saver@localhost WITH GRANT OPTION;
"""
CONTENT = (
    "SELECT * FROM shop.t; SELECT * FROM shop.v; SHOW TRIGGERS FROM shop LIKE 'none'; SHOW GRANTS FOR clerk"
)


def option_names(program: Path) -> set[str]:
    text = subprocess.run([program, "--no-defaults", "--help"], capture_output=True, text=True, check=True)
    return set(re.findall(r"^  (?:-., )?--([\w-]+)", text.stdout, re.MULTILINE))


def login_lines(home: Path, client: object = "mariadb", *, sh: str = "sh", **variables: str) -> list[str]:
    """Return the options that pass from the files in `home`, without those of this machine's files."""
    environment = {"HOME": str(home), "PATH": "/usr/bin:/bin", **variables}
    argv = [*sh.split(), "-c", f"{LOGIN_OPTIONS}login_options {client}"]
    lines = subprocess.run(argv, env=environment, capture_output=True, check=True).stdout.decode().split("\n")
    return [option for file, option in zip(lines[::3], lines[2::3], strict=False) if str(home) in file]


@pytest.mark.parametrize("release", RELEASES)
def test_of_all_options_in_the_programs_help_exactly_those_of_the_login_pass(
    tmp_path: Path, release: str
) -> None:
    programs = RELEASES[release]
    if not programs[0].exists():
        pytest.skip(f"no {release}: run tools/setup")
    names = {name for program in programs for name in option_names(program)}
    assert {"raw", "where", "start-position", "ssl-ca"} <= names
    spellings = {
        f"{prefix}{spelled}=1": name
        for name in names
        for spelled in (name, name.replace("-", "_"), name.title())
        for prefix in ("", "loose-", "skip-")
    }
    (tmp_path / ".my.cnf").write_text("\n".join(["[client]", *spellings]))

    passed = login_lines(tmp_path, programs[0])

    assert set(passed) == {line for line, name in spellings.items() if LOGIN.fullmatch(name)}


@pytest.mark.parametrize("sh", ["dash", "bash", "busybox sh"])
def test_files_and_groups_are_read_as_the_client_reads_them(tmp_path: Path, sh: str) -> None:
    if not shutil.which(sh.split(maxsplit=1)[0]):
        pytest.skip(f"apt-get install {sh}")
    files = {
        "base/my.cnf": "[client]\nport=1\n",
        ".my.cnf": (
            f"[Client ]  # mine\r\n  port = 2\r\n!includedir  {tmp_path}/my conf \r\nport=5\n"
            "!include ~/more\n!include /none\n[mysqld]\nport=90\n[client_b]\nport=91\n"
            '[client_a]\npass\nport=7\n[mysql]\n#port=92\nprompt="port=93"\nport=8'
        ),
        "my conf/B.cnf": "[client]\nport=3\n[xtrabackup]\npassword=94\n",
        "my conf/a.cnf": "[client-server]\nport=4\n[mysqld]\n",
        "my conf/a.cnf.old": "[client]\nport=95\n",
        "my conf/open.cnf": "[client]\nport=96\n",
        "more": "[client]\nport=6\n",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    (tmp_path / "my conf/open.cnf").chmod(0o666)
    variables = {"MYSQL_HOME": f"{tmp_path}/base", "MYSQL_GROUP_SUFFIX": "_a"}

    passed = login_lines(tmp_path, sh=sh, **variables)

    environment = {"HOME": str(tmp_path), **variables}
    own = subprocess.run(
        [RELEASES["MariaDB"][0], "--print-defaults"], env=environment, capture_output=True, check=True
    )
    ports = [line.partition("=")[2].strip() for line in passed]
    assert ports == re.findall(r" --port=(\d+)", own.stdout.decode())[-8:] == list("12345678")


def test_the_optional_includes_and_the_group_suffix_of_the_newest_mariadb_count(tmp_path: Path) -> None:
    client = RELEASES["MariaDB 11.8"][0]
    if not client.exists():
        pytest.skip("no MariaDB 11.8: run tools/setup")
    (tmp_path / "more").mkdir()
    (tmp_path / "more/a.cnf").write_text(
        "[client_a]\nport=2\n[mariadb-dump_a]\nport=3\n[client_b]\nport=90\n"
    )
    (tmp_path / ".my.cnf").write_text(f"[client]\nport=1\n?includedir {tmp_path}/more\nport=4\n")

    passed = login_lines(tmp_path, client, MARIADB_GROUP_SUFFIX="_a")

    assert passed == ["port=1", "port=2", "port=3", "port=4"]


@pytest.mark.parametrize(
    ("address", "options", "expected"),
    [
        (["--protocol=tcp", "--host=db.invalid"], "", ["--ssl"]),
        ([], "host = db.invalid\nskip-ssl", ["--ssl", "--skip-ssl"]),
        (["--protocol=socket", "--host=localhost"], "", []),
        ([], "", []),
    ],
)
def test_clients_whose_default_is_no_tls_are_asked_for_it_on_the_network(
    tmp_path: Path, address: list[str], options: str, expected: list[str]
) -> None:
    (tmp_path / ".my.cnf").write_text(f"[client]\n{options}\n")
    argv = ["sh", "-c", FIND_PROGRAMS, "sh", "--print-defaults", *address]  # connects to nothing

    done = subprocess.run(
        argv, env={"HOME": str(tmp_path), "PATH": "/usr/bin:/bin"}, input=b"", capture_output=True, check=True
    )

    answer = done.stdout.decode().split("\n@@\n")[1]
    assert [word for word in answer.split() if word.endswith("-ssl")] == expected


def test_a_file_that_includes_itself_ends(tmp_path: Path) -> None:
    (tmp_path / ".my.cnf").write_text("[client]\nport=1\n!include ~/.my.cnf\n")
    assert set(login_lines(tmp_path)) == {"port=1"}


def test_an_error_names_the_options_that_can_have_caused_it() -> None:
    options = LoginOptions("#/etc/my.cnf\n[client]\nport=x\n#/h/.my.cnf\n[mysql]\nhost=a\n#/h/.mylogin.cnf")

    refused = options.hint("ERROR 2002 (HY000): Can't connect", overridden={"port"})

    assert refused.endswith("files: /h/.my.cnf sets host; MySQL's programs also read /h/.mylogin.cnf")
    assert "/etc/my.cnf sets port" in options.hint("Unknown suffix 'x' used for variable 'port'", {"port"})
    assert options.hint("ERROR 2013 (HY000) at line 1: Lost connection", ()) == ""


def fits_into_a_url(argv: Sequence[str]) -> bool:
    """In a pod, a command is sent in a URL, of which proxies take 8 KiB."""
    return len(urlencode([("command", word) for word in argv])) < 7900


def test_the_status_query_of_galera_fits_into_a_url() -> None:
    argv = shell.status_argv("/var/lib/mysql", "/etc/mysql/mariadb.conf.d", measure=True)
    assert fits_into_a_url(
        download_argv(argv, run="r" * 30, nonce="0" * 32, mark=READ_MARK, fed=True, short=True, held=True)
    )


class Site:
    """A server with a shop, whose user `saver` has his password in the option file."""

    def __init__(self, server: MariaDB | MySQL, db_type: str) -> None:
        self.server = server
        self.db_type = db_type
        self.file = server.folder / ".my.cnf"
        self.programs = RELEASES["MariaDB" if db_type == "mariadb" else "MySQL"]

    def steward(self, folder: Path, options: str) -> Steward:
        self.file.write_text(f'[client]\nsocket={self.server.socket}\npassword="{PASSWORD}"\n{options}\n')
        settings = {"db_type": self.db_type, "db_user": "saver"}
        return Steward(local(folder), HostRef(self.server.prefix), settings)

    def sql(self, text: str) -> str:
        argv = [self.programs[0], "--no-defaults", "-uroot", f"--socket={self.server.socket}", "-NBe", text]
        return subprocess.run(argv, capture_output=True, text=True, check=True).stdout


@pytest.fixture(scope="module", params=["mariadb", pytest.param("mysql", marks=needs_mysql)])
def site(request: pytest.FixtureRequest) -> Iterator[Site]:
    with tempfile.TemporaryDirectory(prefix="hso-") as folder:
        server = MariaDB(Path(folder)) if request.param == "mariadb" else MySQL(Path(folder))
        server.start()
        try:
            site = Site(server, request.param)
            site.sql(SHOP)
            yield site
        finally:
            server.stop()


def test_with_every_other_option_set_a_dropped_schema_comes_back_exactly(site: Site, tmp_path: Path) -> None:
    names = sorted({name for program in site.programs for name in option_names(program)})
    habits = [name for name in names if not LOGIN.fullmatch(name)]
    habits += ["database=shop", "ignore-table=shop.t", "ignore-table-data=shop.t", "where=0"]
    steward = site.steward(tmp_path, "\n".join(habits))
    commands: list[Sequence[str]] = []
    steward.host = Watched(steward.host, commands.append)
    before = site.sql(CONTENT)

    steward.backup()
    site.sql("DROP DATABASE shop; DROP USER clerk")
    steward.restore()

    assert site.sql(CONTENT) == before
    assert site.sql("SHOW TRIGGERS FROM shop").startswith("noted")
    assert not any(PASSWORD in word for argv in commands for word in argv)


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ("password=stale", "password"),
        ("[mysqldump]\npassword=stale", "password"),
        ("socket=/dev/null/s", "socket"),
        ("port=x", "port"),
        ("ssl-of-another-product=1", "ssl-of-another-product"),
        ("passphrase=stale", "passphrase"),
        ("[client", ""),
    ],
)
def test_an_error_that_an_option_file_causes_names_it(
    site: Site, tmp_path: Path, options: str, named: str
) -> None:
    with pytest.raises(RunFailed) as failed:
        site.steward(tmp_path, options).backup()

    said = f"{failed.value.message}\n{failed.value.hint}"
    assert re.search(rf"{site.file}[^;]*{named}", said), said
    assert "stale" not in said
    assert PASSWORD not in said


def test_a_wrapper_works_unless_it_lets_other_options_in(site: Site, tmp_path: Path) -> None:
    steward = site.steward(tmp_path, "")
    login = tmp_path / "login.cnf"
    login.write_text(f'[client]\npassword="{PASSWORD}"\n')
    (tmp_path / ".my.cnf").write_text(f"[client]\nsocket={site.server.socket}\n")
    steward.via = HostRef(("env", f"HOME={tmp_path}", f"PATH={tmp_path}:/usr/bin:/bin"))

    def wrap(option: str, *, name: str = "*") -> None:
        for program in {*site.programs, *RELEASES["MariaDB"]}:
            words = option if program.match(name) else ""
            (tmp_path / program.name).write_text(f'#!/bin/sh\nexec {program} {words} "$@"\n')
            (tmp_path / program.name).chmod(0o700)

    wrap(f"--defaults-extra-file={login}")
    steward.backup()
    files = f'[client]\nsocket={site.server.socket}\npassword="{PASSWORD}"\n[mysqldump]\nquick\n'
    (tmp_path / ".my.cnf").write_text(files)
    # The last wrapper closes a descriptor, as sudo does.
    for option, name in (
        ("--max-allowed-packet=64M", "*dump"),
        ("--max-allowed-packet=64M", "*"),
        ("7<&-", "*"),
    ):
        wrap(option, name=name)
        assert steward.backup().sections

    (tmp_path / ".my.cnf").write_text(files + HABITS)
    before = site.sql(CONTENT)
    steward.backup()
    site.sql("DROP DATABASE shop")
    steward.restore()
    assert site.sql(CONTENT) == before

    (tmp_path / ".my.cnf").write_text(f"{files}no-data\n")
    with pytest.raises(Refused, match=f"{tmp_path}/.my.cnf sets no-data"):
        steward.backup()
