"""The operator: carries out the BackupPolicies of all clusters.

Everything that it does to a database is a request to `app`, the same as that of a command. Its own decisions
(what is due, what may run at the same time, when a cluster is repaired) depend only on what it has read.
"""
