"""The evidence about a cluster: frozen values, each a Reading or part of one."""
