"""The alarm: a shell script that runs after each start of the timer, and notifies if hasteward itself
cannot.
"""
