"""What a container holds, and how its variables log in."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward import Container, InvalidInput
from hasteward.domain.hosts.container import LABEL_PREFIX
from hasteward_standalone.databases import DbType
from hasteward_standalone.facts.containers import login_of, use_of
from hasteward_standalone.facts.settings import parse_settings


def container(image: str, *variables: str, volumes: tuple[str, ...] = (), **labels: str) -> Container:
    named = {LABEL_PREFIX + key.replace("_", "-"): value for key, value in labels.items()}
    return Container("one", image, labels=named, variables=frozenset(variables), volumes=volumes)


@pytest.mark.parametrize(
    ("given", "what"),
    [
        (container("example.com:5000/library/postgres:17@sha256:0a"), "postgres"),
        (container("postgis/postgis", "PG_MAJOR", volumes=("/data",)), "postgres"),
        (container("mysql", "MARIADB_VERSION"), "mariadb"),
        (container("own", db_type="Mongo"), "mongo"),
        (container("wiki", "POSTGRES_PASSWORD", volumes=("/data",)), "files"),
        (container("postgres-exporter", "POSTGRES_PASSWORD"), None),
    ],
)
def test_a_database_is_known_by_its_label_or_its_image(given: Container, what: str | None) -> None:
    use = use_of(given)

    assert (use and use.what) == what


def test_named_volumes_are_directories_that_root_reads() -> None:
    use = use_of(container("wiki", volumes=("/data", "/data/uploads", "/data2")))

    assert use is not None
    assert (use.options["path"], use.user, use.is_database) == (("/data", "/data2"), "0", False)


@pytest.mark.parametrize(
    ("labels", "paths"),
    [
        ({}, ("/media", "/www")),
        ({"exclude_paths": "/www, /media"}, ("/www/pages",)),
        ({"paths": "/www/pages"}, ("/www/pages",)),
    ],
)
def test_bind_mounts_are_saved_unless_a_label_chooses(labels: dict[str, str], paths: tuple[str, ...]) -> None:
    mounts = {"/media": "/mnt/media", "/www": "/srv/www", "/www/pages": "/volumes/pages"}

    use = use_of(replace(container("wiki", volumes=("/www/pages",), **labels), mounts=mounts))

    assert use is not None
    assert (use.options["path"], use.options["exclude_path"]) == (paths, ())


@pytest.mark.parametrize(
    ("labels", "text"),
    [
        ({"db_type": "oracle"}, "db-type is 'oracle'"),
        ({"db_port": "$(id)"}, "not a number"),
        ({"db_port": "99999"}, "not between"),
        ({"paths": "/data"}, "is for --db-type files"),
        ({"db_type": "files", "paths": "../etc"}, "not an absolute path"),
    ],
)
def test_a_wrong_label_is_refused(labels: dict[str, str], text: str) -> None:
    with pytest.raises(InvalidInput, match=text):
        use_of(container("postgres", **labels))


@pytest.mark.parametrize("option", ["db_host", "secret_name"])
def test_a_host_or_password_of_another_cluster_never_reaches_a_container(option: str) -> None:
    with pytest.raises(InvalidInput, match="--container-login excludes"):
        parse_settings({"db_type": "postgres", "container_login": True, option: "other"})


BITNAMI = {"BITNAMI_APP_NAME": "any"}
SHOP = {"POSTGRESQL_USERNAME": "shop", "POSTGRESQL_PASSWORD": "s"}
APP = {"MYSQL_USER": "app", "MYSQL_PASSWORD": "a"}


@pytest.mark.parametrize(
    ("kind", "user", "variables", "login"),
    [
        ("postgres", "", {"POSTGRES_PASSWORD": "p"}, ("postgres", "p")),
        ("postgres", "", {"POSTGRES_USER": "shop"}, ("shop", "")),
        ("postgres", "other", {"POSTGRES_PASSWORD": "p"}, ("other", "")),
        ("mariadb", "", {"MYSQL_ROOT_PASSWORD": "r", **APP}, ("root", "r")),
        ("mariadb", "app", {"MYSQL_ROOT_PASSWORD": "r", **APP}, ("app", "a")),
        ("mysql", "", {"MYSQL_RANDOM_ROOT_PASSWORD": "1", **APP}, ("app", "a")),
        ("mysql", "", APP, ("", "")),
        ("mongo", "", {"MONGO_INITDB_ROOT_USERNAME": "m", "MONGO_INITDB_ROOT_PASSWORD": "p"}, ("m", "p")),
        ("mongo", "", {}, ("", "")),
        ("postgres", "", SHOP, ("", "")),
        ("postgres", "", BITNAMI | SHOP, ("shop", "s")),
        ("postgres", "", BITNAMI | {"POSTGRESQL_PASSWORD": "p"}, ("postgres", "p")),
        ("postgres", "", BITNAMI | SHOP | {"POSTGRES_POSTGRES_PASSWORD": "p"}, ("postgres", "p")),
        ("postgres", "shop", BITNAMI | SHOP | {"POSTGRESQL_POSTGRES_PASSWORD": "p"}, ("shop", "s")),
        ("mariadb", "", BITNAMI | {"MARIADB_ROOT_USER": "dba", "MARIADB_ROOT_PASSWORD": "r"}, ("dba", "r")),
        ("mongo", "", BITNAMI | {"MONGODB_ROOT_PASSWORD": "r"}, ("root", "r")),
    ],
)
def test_the_login_is_that_of_the_image(
    kind: str, user: str, variables: dict[str, str], login: tuple[str, str]
) -> None:
    assert login_of(DbType(kind), user, variables) == login
