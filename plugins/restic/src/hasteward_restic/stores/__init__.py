"""How restic reaches the storage below a repository: addresses, credentials, certificates."""
