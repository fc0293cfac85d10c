"""DatabaseBackup and DatabaseRestore: single runs that the users of a namespace request from the operator.

`models` has their fields, `authorization` decides what an object may use, `phases` decides its next step, and
`reconciler` carries that step out.
"""
