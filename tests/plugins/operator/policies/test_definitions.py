"""The CustomResourceDefinitions match the models, and reject invalid objects."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml
from custom_objects import BAD, GOOD

from hasteward_lab.api.crd.structural import admit
from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.resources import Resource
from hasteward_operator.policies import objects
from hasteward_operator.policies.rules import Method, PolicySpec

ROOT = Path(__file__).parents[4]


def admitted(item: dict[str, Any]) -> dict[str, Any]:
    """What the API server would store."""
    kind = item["kind"]
    definition = yaml.safe_load((ROOT / f"deploy/crds/{kind.lower()}.yaml").read_text(encoding="utf-8"))
    version = definition["spec"]["versions"][0]
    group, plural = definition["spec"]["group"], definition["spec"]["names"]["plural"]
    return admit(Resource(group, "v1alpha1", plural, kind), version, item, strict=True)


def test_the_files_are_what_the_models_say() -> None:
    generate = ROOT / "tools/manual/definitions.py"
    done = subprocess.run([sys.executable, generate, "--check"], capture_output=True, text=True, check=False)

    assert (done.stdout, done.stderr, done.returncode) == ("", "", 0)


@pytest.mark.parametrize("item", GOOD, ids=lambda item: item["metadata"]["name"])
def test_an_object_that_works_is_taken_with_the_defaults_of_the_models(item: dict[str, Any]) -> None:
    stored = admitted(item)

    if item["kind"] == "BackupPolicy":
        assert objects.policy(stored) == objects.policy(item)
        assert stored["spec"]["retention"].items() >= {"keepYearly": 0, "keepMonthly": 24}.items()
    if item["kind"] == "BackupRepository":
        assert objects.repository(stored) == objects.repository(item)
        assert stored["spec"]["restic"]["passwordSecretRef"]["key"] == "password"


@pytest.mark.parametrize(("item", "message"), BAD, ids=lambda one: one if isinstance(one, str) else "")
def test_an_object_that_cannot_work_is_refused_with_the_reason(item: dict[str, Any], message: str) -> None:
    with pytest.raises(ApiError) as refused:
        admitted(item)

    assert message in refused.value.body()["message"]


def test_every_field_of_a_policy_reaches_the_rules_and_the_defaults_are_the_same() -> None:
    given = next(one for one in GOOD if one["metadata"]["name"] == "every-field")
    spec = objects.policy_spec(given)

    assert objects.policy_spec({"spec": {}}) == PolicySpec()
    assert (spec.copy_to, spec.keep_last, spec.keep_monthly, spec.keep_within) == (("far",), 0, 24, "1y6m")
    assert (spec.method, spec.suspend, spec.verify_schedule) == (Method.BOTH, True, "never")
