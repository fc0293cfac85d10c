"""What a tar other than GNU's does not extract: ACLs, extended attributes and capabilities."""

from __future__ import annotations

import re
import stat
from dataclasses import dataclass, field

from hasteward import Lack, LackKind, Place, located, some_of
from hasteward_standalone.files.collect.acl import TAR_ACLS
from hasteward_standalone.files.collect.backup import TarEntry
from hasteward_standalone.files.collect.shell import printable_name

_ACCESS_ACL, _DEFAULT_ACL = TAR_ACLS
_KEPT_BY_GNU_TAR = tuple(f"SCHILY.xattr.{name}" for name in ("user.", "trusted.", "security.capability"))


@dataclass(slots=True)
class LostAttributes:
    """The `paths` of the extracted files that have lost attributes."""

    paths: list[str] = field(default_factory=list)

    def note(self, folder: str, entry: TarEntry) -> None:
        """Note an entry with attributes. Its group must not inherit the rights of the ACL's other users."""
        header = entry.header
        acl = header.pax_headers.get(_ACCESS_ACL, "")
        has_acl = "mask::" in acl
        if has_acl:
            rights = "".join(re.findall(r"group::([rwx-]{3})", acl))
            bits = zip("rwx", (stat.S_IRGRP, stat.S_IWGRP, stat.S_IXGRP), strict=True)
            header.mode &= ~sum(bit for letter, bit in bits if letter not in rights)
        has_others = any(name.startswith(_KEPT_BY_GNU_TAR) for name in header.pax_headers)
        if has_acl or has_others or header.pax_headers.get(_DEFAULT_ACL):
            self.paths.append(printable_name(f"{folder}/{entry.path}".rstrip("/")))

    def lacks(self, where: Place) -> tuple[Lack, ...]:
        """Return what the restore lacks because of the tar in `where`."""
        if not self.paths:
            return ()
        name = f"ACLs or extended attributes of {some_of(self.paths)}"
        remedy = "install GNU tar there, and restore again"
        return (Lack(LackKind.OBJECT, name, f"the tar {located(where)} cannot extract them", remedy),)
