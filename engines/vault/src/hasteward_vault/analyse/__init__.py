"""Judges the evidence: the leader, the quorum and each member's health. Pure.

The leader holds every acknowledged entry, so the task is to prove which member leads. A member's own status
is no proof: it still says "active" after the member lost its majority. The Raft configuration is: it marks a
leader only while a majority answers that leader.
"""
