"""Compares the rows of two dumps, and decides which can be put back.

Equal rows cancel without being parsed, and only the differences are examined. A `Dialect` reads the dumps and
writes the SQL.
"""
