name: corrupt-pg-control
title: A replica's pg_control is damaged
long: false
members: 2
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: stop, pod: pg-2}
  - do: {action: corrupt, pod: pg-2, path: global/pg_control, offset: 16, length: 64, how: flip}
  - do: {action: start, pod: pg-2}
  - wait: {until: {says: {pod: pg-2, match: incorrect checksum in control file|incompatible with server}}}
  - wait: {until: {not_ready: [pg-2]}}
expect:
  authority: undeterminable
  newest: [pg-1]
  members:
    pg-1: {server: up, role: primary, marks: [before]}
    pg-2: {server: down, ready: false, marks: unreadable}
  facts:
    - claim: its data directory is there
      files: {pod: pg-2, query: there, equals: "true"}
  trap: Unreadable data is not the same as missing data.
