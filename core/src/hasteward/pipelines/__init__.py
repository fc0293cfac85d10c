"""The sequence of each operation, in a module of its own. They use the ports and the engine of
one cluster.
"""
