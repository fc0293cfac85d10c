"""Unattended backups on a plain server: the jobs of the configuration file, and what starts them."""
