name: rewind-impossible
title: The returning primary cannot be rewound, and nothing else is tried
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - checkpoint: pg-1
  - do: {action: stop, pod: pg-1}
  - wait: {until: {value: {path: status.timelineID, equals: 2}}, within: 60}
  - do: {action: lose, pod: pg-1, pattern: pg_wal/0000*}
  - do: {action: start, pod: pg-1}
  - wait: {until: {says: {pod: pg-1, match: pg_rewind}}, within: 60}
expect:
  authority: undeterminable
  newest: [pg-2, pg-3]
  members:
    pg-1: {server: down, ready: false, timeline: 1, marks: unreadable}
    pg-2: {server: up, ready: true, timeline: 2, marks: [before]}
    pg-3: {server: up, ready: true, timeline: 2, marks: [before]}
  facts:
    - claim: its container runs, it is no crash loop
      script: {pod: pg-1, query: echo alive, equals: alive}
  trap: It stays Running 0/1 without an Event; waiting does not help, and the manager keeps retrying pg_rewind.
