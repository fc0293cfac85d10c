"""DatabaseBackup and DatabaseRestore: single runs that the users of a namespace ask the operator for.

`models` has their fields, `reach` decides what an object may use, `phases` what it does next, and `keeper`
applies that.
"""
