"""Parses options and what servers and containers report. Pure."""
