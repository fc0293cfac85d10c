name: stale-restore-highest-timeline
title: The highest timeline belongs to a stale restore, the real data is on timeline 1
long: false
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: partition, source: pg-3, target: pg-1}
  - do: {action: partition, source: pg-3, target: pg-2}
  - promote: pg-3
  - run: {pod: pg-3, script: 'touch $PGDATA/standby.signal'}
  - do: {action: kill, pod: pg-3}
  - wait: {until: {answer: {pod: pg-3, query: SELECT pg_is_in_recovery(), equals: t}}}
  - promote: pg-3
  - write: {pod: pg-1, mark: four-months-of-business, rows: 3000}
  - wait: {until: {caught: {pod: pg-2, up: pg-1}}}
expect:
  authority: provable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: up, role: primary, timeline: 1, marks: [before, four-months-of-business]}
    pg-2: {server: up, role: replica, streaming: true, timeline: 1, marks: [before, four-months-of-business]}
    pg-3: {server: up, role: primary, timeline: 3, marks: [before]}
  facts:
    - claim: the stale member has the longer family tree
      files: {pod: pg-3, query: history, equals: 00000002.history 00000003.history}
    - claim: the second history file repeats the line of the first
      script: {pod: pg-3, query: 'grep -c "^1" $PGDATA/pg_wal/00000003.history', equals: "1"}
  trap: Timeline 3 is higher than timeline 1 but lacks four months of data.
