"""The operator: one reconcile loop for one Cluster, which communicates through the API store."""
