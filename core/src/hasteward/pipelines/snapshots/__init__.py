"""Find, hold and read stored snapshots. Several pipelines share this code."""
