name: galera-empty-volume-with-flag
title: A volume was lost during the outage, and the new empty one has safe_to_bootstrap
source: "mariadb-operator #1701"
engine: galera
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - operator: down
  - do: {action: stop, pod: db-0}
  - do: {action: stop, pod: db-1}
  - do: {action: lose-pvc, pod: db-2}
  - wait: {until: {says: {pod: db-2, match: 'gcomm: connecting to group'}}}
  - do: {action: stop, pod: db-2}
  # What the issue reports; a server that never met the others leaves the file empty here.
  - put:
      pod: db-2
      path: grastate.dat
      text: "# GALERA saved state\nversion: 2.1\nuuid: 00000000-0000-0000-0000-000000000000\nseqno: -1\nsafe_to_bootstrap: 1\n"
expect:
  authority: provable
  newest: [db-0, db-1]
  members:
    db-0: {server: down, verdict: stopped, marks: [before]}
    db-1: {server: down, verdict: stopped, marks: [before]}
    db-2: {server: down, verdict: empty, marks: []}
  remedies: {db-0: bootstrap, db-1: restart, db-2: restart}
  facts:
    - claim: the empty one has no history, and the flag
      files: {pod: db-2, query: grastate, equals: zero -1 1}
  trap: A tool that only compares flags would bootstrap from the empty database.
