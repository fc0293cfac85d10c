"""The sequence of steps of each operation, in a package of its own.

A pipeline uses the ports and the engine of one cluster. `snapshots` and `common` hold what several pipelines
share.
"""
