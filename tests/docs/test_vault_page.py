"""Runs the commands of the Vault page against OpenBao in the lab."""

from __future__ import annotations

import base64
import os
import sys
from pathlib import Path

import pytest
from pages import Step, run_in_shell, steps, unprinted_lines

from hasteward_lab.lab import Lab

ROOT = Path(__file__).parents[2]
TIMEOUT = 600
#: stands for the administrator's own CLI
VAULT = 'vault() { kubectl exec -i vault-0 -n vault -- env BAO_TOKEN="$(cat root-token)" bao "$@"; }'
#: what the page says in words about the way back
AFTER_THE_RESTORE = (
    Step(
        "hasteward undo -e vault -c vault -n vault",
        shown=["Nothing was undone: no repair is unfinished, and this engine cannot undo a restore."],
    ),
    Step("hasteward get kept -e vault -c vault -n vault | grep 'next: kubectl exec .* snapshot restore '"),
)


def page_steps() -> list[Step]:
    """The commands for a healthy cluster, in the reader's order: the page sends them to Privileges first."""
    page = (ROOT / "docs/databases/vault.md").read_text(encoding="utf-8")
    opening, _, rest = page.partition("## Privileges")
    privileges, _, rest = rest.partition("## Locks")
    everyday, _, _ = rest.partition("### Lost quorum")
    return [*steps(privileges), *steps(opening), *steps(everyday)]


@pytest.mark.servers
@pytest.mark.timeout(TIMEOUT + 120)
def test_the_vault_page_runs_as_it_is_written(tmp_path: Path) -> None:
    with Lab.up(part="openbao", cluster="vault", namespace="vault", volume_size="256Mi") as lab:
        secrets = "/api/v1/namespaces/vault/secrets"
        keys = lab.client.call("GET", f"{secrets}/vault-unseal")["data"]
        (tmp_path / "keys.txt").write_bytes(base64.b64decode(keys["unseal-key"]))
        (tmp_path / "root-token").write_bytes(base64.b64decode(keys["root-token"]))
        lab.client.call("DELETE", f"{secrets}/hasteward-vault")
        environment = {
            "HOME": str(tmp_path),
            "PATH": f"{Path(sys.executable).parent}:{ROOT / '.tools/bin'}:{os.environ['PATH']}",
            "KUBECONFIG": str(lab.kubeconfig),
            "HASTEWARD_BACKUPS_PATH": str(tmp_path / "backups"),
            "RESTIC_PASSWORD": "test",
        }
        found = [
            Step(VAULT),
            Step(f"ln -s {ROOT}/deploy"),
            Step("hasteward init"),
            *page_steps(),
            *AFTER_THE_RESTORE,
        ]
        commands = [step.command for step in found]

        statuses, outputs = run_in_shell(commands, tmp_path, environment, seconds=TIMEOUT)

    assert statuses == [step.status for step in found], "".join(outputs)
    assert list(unprinted_lines(found, outputs)) == [], "".join(outputs)
