"""Explain what a failed command line lacks, and suggest a command that works."""
