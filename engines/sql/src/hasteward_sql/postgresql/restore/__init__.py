"""Loads a verified snapshot into new databases beside the live databases, and swaps them by renaming.

If the run dies before the swap commits, the live databases are unchanged, and the next run drops what was
loaded under hasteward's temporary names. After the commit, the restored databases are live and the replaced
databases are kept.
"""
