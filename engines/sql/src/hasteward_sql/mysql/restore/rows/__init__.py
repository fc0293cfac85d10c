"""Reads tables and rows from a dump, for the plan of a table's restore and for ``diff --rows``."""
