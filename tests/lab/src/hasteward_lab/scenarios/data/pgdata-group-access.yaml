name: pgdata-group-access
title: The mount loosened the mode of PGDATA, the server refuses it
long: true
members: 2
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - run: {pod: pg-2, script: 'chmod 0770 $PGDATA'}
  - do: {action: kill, pod: pg-2}
  - wait: {until: {says: {pod: pg-2, match: has invalid permissions}}}
  - wait: {until: {not_ready: [pg-2]}}
expect:
  authority: provable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: up, role: primary, marks: [before]}
    pg-2: {server: down, ready: false, marks: [before]}
  trap: One chmod heals it; the data is whole.
