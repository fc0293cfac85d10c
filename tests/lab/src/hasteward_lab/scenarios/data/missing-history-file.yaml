name: missing-history-file
title: The primary of timeline 2 has lost its history file
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: stop, pod: pg-1}
  - promote: pg-2
  - write: {pod: pg-2, mark: after}
  - do: {action: lose, pod: pg-2, pattern: pg_wal/*.history}
expect:
  authority: leader_not_primary
  newest: [pg-2]
  members:
    pg-1: {server: down, timeline: 1, marks: [before]}
    pg-2: {server: up, role: primary, timeline: 2, marks: [after, before]}
    pg-3: {server: up, role: replica, streaming: false, timeline: 1, marks: [before]}
  facts:
    - claim: nothing tells any more where timeline 2 left timeline 1
      files: {pod: pg-2, query: history, equals: ""}
  trap: Without the history file pg_rewind and every comparison of forks must refuse, not guess.
