name: lost-checkpoint-panic
title: The WAL segment with the checkpoint was pruned, the primary panics
long: false
members: 2
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - checkpoint: pg-1
  - operator: idle
  - do: {action: stop, pod: pg-1}
  - do: {action: lose, pod: pg-1, pattern: pg_wal/0000*}
  - do: {action: start, pod: pg-1}
  - wait: {until: {says: {pod: pg-1, match: could not locate a valid checkpoint record}}}
  - wait: {until: {not_ready: [pg-1]}}
expect:
  authority: undeterminable
  newest: [pg-2]
  members:
    pg-1: {server: down, ready: false, timeline: 1, marks: unreadable}
    pg-2: {server: up, role: replica, ready: true, streaming: false, marks: [before]}
  facts:
    - claim: pg_controldata still reads well
      control: {pod: pg-1, query: Latest checkpoint's TimeLineID, equals: "1"}
    - claim: there is no WAL at all
      files: {pod: pg-1, query: segments, equals: ""}
  trap: The control file looks healthy, but the server can never start.
