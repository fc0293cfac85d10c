"""Parse the command line, correct common mistakes, and lay out ``--help``."""
