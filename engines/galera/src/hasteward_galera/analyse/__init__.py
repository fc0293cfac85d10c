"""Judges the evidence: the health of every member, and whether one provably has the latest data. Pure."""
