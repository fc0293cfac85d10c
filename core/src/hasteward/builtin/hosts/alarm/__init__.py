"""The alarm: a shell script after each start of the timer, which tells people what hasteward cannot."""
