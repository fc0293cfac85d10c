"""The life of a MariaDB, MySQL or PostgreSQL, with a hidden truth about what each backup and piece holds.

`moves` says what can happen. `life` plays the moves on one of the `sites`, real or simulated, and keeps the
`truth`. `ending` then loses the server, and checks:

1. ``restore`` brings back the newest backup's data, and ``restore --at latest`` the newest saved commit, or
   each names a command that does. Each also names a command for every other saved commit that it leaves out.
2. A suggested restore that gives older data says so, with its time and reason.
   Each printed restore is run, and must bring back the data that it was offered for. A plain ``restore``
   refuses if the saved logs have more.
3. A history without a loss or a real fork raises no lasting alert, and refuses nothing.

On the way, the log job must go on by itself where there is evidence that the server has all saved commits,
and must not back up a server that lacks some. Where no evidence can exist is said in `evidence`, and in
`Truth._hides_loss`.

A failure prints the command that plays its history again; see `__main__`.
"""
