"""Installs a snapshot through the leader and waits until the cluster is healthy.

The server installs a snapshot in one step, and only after it verified the archive's SHA256SUMS, which are
sealed with the cluster's key. These come last in the archive and are held back until every byte was compared
with the manifest. So an interrupted restore leaves either the old data or the new live, never a mix. The old
data is kept as a snapshot on the leader's volume.
"""
