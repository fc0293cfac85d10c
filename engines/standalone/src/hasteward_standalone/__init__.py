"""The standalone engine: databases and directories without an operator."""
