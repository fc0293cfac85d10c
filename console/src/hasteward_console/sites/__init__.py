"""Where data comes from and how runs start: commands on this machine, or objects of the operator."""
