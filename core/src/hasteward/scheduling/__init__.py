"""Work by schedule, for the operator and for hosts alike: what is due, what may start, what is retried, and
whether it was done in time.
"""
