"""Sequences of our commands and of other people's actions, on real servers.

`targets` are the servers and the directory, `runs` stops a command halfway, `model` has the rules, `game`
plays one move and has it judged, and `moves` says which moves there are. `nights` adds a schedule
and its moves, and `protection` the rules for that.
"""
