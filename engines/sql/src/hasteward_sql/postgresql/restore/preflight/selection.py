"""What the restored databases must contain."""

from __future__ import annotations

from collections.abc import Mapping

from hasteward import Manifest


def expected_counts(manifest: Manifest, name: str) -> Mapping[str, int] | None:
    """Return the object counts that the loaded database must have; None if the backup has no counts.

    Old manifests, which lack the key "superuser", count invalid indexes and miss a dropped schema "public". A
    dump restores neither, so their indexes and schemas are not compared.
    """
    counts: Mapping[str, int] | None = manifest.catalog["databases"][name]["counts"]
    if counts is None or "superuser" in manifest.catalog:
        return counts
    return {kind: number for kind, number in counts.items() if kind not in {"indexes", "schemas"}}
