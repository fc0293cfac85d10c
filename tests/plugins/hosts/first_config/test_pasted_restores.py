"""The restores that `config init` prints, pasted on a host with other accounts and its own /etc."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from hasteward_lab.repository import write_repository

CONFIG = """
backups_path = "{folder}/repository"
[clusters.site]
engine = "standalone"
via = ""
db_type = "files"
path = ["/etc", "/srv/www"]
"""
SCRIPT = r"""
mkdir etc; cp -a /etc/alternatives /etc/ld.so.cache etc; mount --bind etc /etc
mount -t tmpfs none /srv; mount -t tmpfs none /var
accounts() {
  printf 'root:x:0:0::/root:\n%s:x:5001:0::/:\n%s:x:5002:0::/:\n' "$@" >/etc/passwd
  printf 'root:x:0:\n%s:x:5001:\n%s:x:5002:\n' "$@" >/etc/group
}
accounts shop wiki; echo old >/etc/fstab
mkdir -p /srv/www/inbox /srv/www/cache; chown wiki:wiki /srv/www /srv/www/inbox
echo first >/srv/www/tool; ln /srv/www/tool /srv/www/twin; ln -s /etc/fstab /srv/www/link
chown -h shop:shop /srv/www/tool /srv/www/link; chmod 4755 /srv/www/tool
hasteward backup -c site >&2
printf 'exclude_path = ["/srv/www/cache"]\n[jobs.backup]\n' >>config.toml
echo newest >/srv/www/tool
hasteward run >&2

rm -r config.toml /srv/www; accounts wiki shop; echo new >/etc/fstab
hasteward config init --backups-path "$PWD/repository" --original-is-gone --yes >printed
cat printed >&2
grep -o 'hasteward restore .*' printed | sed 's/$/ --yes/' | sh -e >restored
cat /srv/www/tool /etc/fstab /var/restored/site/etc/fstab
stat -c '%n %U:%G' /srv/www /srv/www/inbox /srv/www/link /srv/www/twin /etc/fstab
stat -c %a /srv/www/tool
eval "$(grep -o 'hasteward undo .*' restored | tail -n 1) --dry-run" >&2
"""


@pytest.mark.skipif(os.geteuid() != 0, reason="only root changes owners")
def test_the_newest_files_go_to_the_same_names_and_etc_stays(tmp_path: Path) -> None:
    write_repository(tmp_path / "repository", "of-the-test")
    (tmp_path / "config.toml").write_text(CONFIG.format(folder=tmp_path))
    environment = {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "HOME": str(tmp_path),
        "HASTEWARD_CONFIG": str(tmp_path / "config.toml"),
        "RESTIC_PASSWORD": "of-the-test",
    }

    argv = ["unshare", "--mount", "--net", "sh", "-ec", SCRIPT]
    done = subprocess.run(argv, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stderr
    assert done.stdout.splitlines() == [
        *("newest", "new", "old"),
        *("/srv/www wiki:wiki", "/srv/www/inbox wiki:wiki"),
        *("/srv/www/link shop:shop", "/srv/www/twin shop:shop"),
        *("/etc/fstab root:root", "4755"),
    ]
