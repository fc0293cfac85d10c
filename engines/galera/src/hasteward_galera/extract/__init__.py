"""Turns a member's captured files into a dump: a scratch server with the same image recovers and dumps them.

The pod has no volume of the cluster, no permissions and no label that a Service selects.
"""
