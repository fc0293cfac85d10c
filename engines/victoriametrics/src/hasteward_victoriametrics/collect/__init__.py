"""Everything that asks the cluster, or runs a program there."""
