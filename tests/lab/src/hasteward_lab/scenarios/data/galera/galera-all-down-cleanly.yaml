name: galera-all-down-cleanly
title: The cluster was scaled to zero, so there is no pod to query
engine: galera
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - operator: down
  - scale: 0
expect:
  authority: provable
  newest: [db-0, db-1, db-2]
  members:
    db-0: {server: missing, verdict: stopped, marks: [before]}
    db-1: {server: missing, verdict: stopped, marks: [before]}
    db-2: {server: missing, verdict: stopped, marks: [before]}
  remedies: {db-0: bootstrap, db-1: restart, db-2: restart}
  facts:
    - claim: nobody is left with a file that would begin a cluster
      files: {pod: db-0, query: bootstrap, equals: 'false'}
  trap: Any grastate.dat, or none, may have safe_to_bootstrap; only the volumes show which member is ahead.
