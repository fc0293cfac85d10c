name: primary-disk-full-pinned-wal
title: The primary's volume is full of old WAL that a dead replica's slot pins
long: true
members: 3
volume_size: 256Mi
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: stop, pod: pg-3}
  - switch_wal: {pod: pg-1, times: 6}
  - write: {pod: pg-1, mark: after}
  - wait: {until: {caught: {pod: pg-2, up: pg-1}}}
  - checkpoint: pg-1
  - do: {action: fill, pod: pg-1, leave: 0}
expect:
  authority: provable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: up, role: primary, marks: [after, before]}
    pg-2: {server: up, role: replica, marks: [after, before]}
    pg-3: {server: down, ready: false, marks: [before]}
  facts:
    - claim: the volume has no byte left
      script: {pod: pg-1, query: "df --output=avail $PGDATA | tail -1 | tr -d ' '", equals: "0"}
    - claim: more than five segments lie before the one the checkpoint needs
      script: {pod: pg-1, query: "redo=$(LC_ALL=C pg_controldata -D $PGDATA | sed -n 's/.*REDO WAL file: *//p'); n=$(cd $PGDATA/pg_wal && ls | grep -E '^[0-9A-F]{24}$' | awk -v r=$redo '$1 < r' | wc -l); test $n -gt 5 && echo yes", equals: 'yes'}
  trap: It still runs; the next checkpoint or segment kills it. Pruning before REDO is safe for it and fatal for pg-3.
