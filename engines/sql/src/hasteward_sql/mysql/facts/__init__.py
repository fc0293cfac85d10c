"""Parses, filters and rewrites the SQL of dumps, and quotes names and values. Pure."""
