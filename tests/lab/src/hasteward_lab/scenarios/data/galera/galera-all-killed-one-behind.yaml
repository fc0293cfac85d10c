name: galera-all-killed-one-behind
title: All are down, and the member with the highest number lacks the last commits
engine: galera
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - operator: down
  - do: {action: stop, pod: db-2}
  - wait: {until: {wsrep: {db-0: Synced 2, db-1: Synced 2}}}
  - write: {pod: db-0, mark: after}
  - wait: {until: {caught: {pod: db-1, up: db-0}}}
  - do: {action: stop, pod: db-1}
  - do: {action: stop, pod: db-0}
expect:
  authority: provable
  newest: [db-0, db-1]
  members:
    db-0: {server: down, verdict: stopped, marks: [after, before]}
    db-1: {server: down, verdict: stopped, marks: [after, before]}
    db-2: {server: down, verdict: behind, marks: [before]}
  remedies: {db-0: bootstrap, db-1: restart, db-2: restart}
  trap: The three grastate.dat files are identical; only InnoDB's position tells the members apart.
