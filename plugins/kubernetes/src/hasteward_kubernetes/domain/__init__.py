"""Rules about pods, quotas and StatefulSets, without I/O or a clock."""
