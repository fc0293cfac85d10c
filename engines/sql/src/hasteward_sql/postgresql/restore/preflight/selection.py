"""What the restored databases must contain."""

from __future__ import annotations

from hasteward import Manifest
from hasteward_sql.postgresql.facts.manifest import catalog_of


def expected_counts(manifest: Manifest, name: str) -> dict[str, int] | None:
    """Return the object counts that the loaded database must have; None if the backup has no counts.

    Old manifests, which lack the key "superuser", count invalid indexes and miss a dropped schema "public". A
    dump restores neither, so their indexes and schemas are not compared.
    """
    catalog = catalog_of(manifest)
    counts = catalog["databases"][name]["counts"]
    if counts is None or "superuser" in catalog:
        return counts
    return {kind: number for kind, number in counts.items() if kind not in {"indexes", "schemas"}}
