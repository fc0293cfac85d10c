"""Back up a cluster or a member, and compare the new backup with the previous backups."""
