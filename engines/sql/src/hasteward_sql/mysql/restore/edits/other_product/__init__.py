"""Restores a snapshot of MySQL into MariaDB, or the reverse, and one of MySQL 5.7 into a newer MySQL.

The snapshot is converted once before the plan, to name each change and to refuse what cannot move. The
ordinary restore then reads it through the same conversion.
"""
