name: galera-zero-uuid
title: All were killed and came back by themselves, under the zero UUID
engine: galera
# With optional TLS, servers that start at once take longer to agree on it than the lab's time-outs allow.
spec: {tls: {enabled: false}}
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - operator: down
  - do: {action: kill, pod: db-0}
  - do: {action: kill, pod: db-1}
  - do: {action: kill, pod: db-2}
  - wait: {until: {wsrep: {db-0: Synced 3, db-1: Synced 3, db-2: Synced 3}}, within: 60}
  - write: {pod: db-1, mark: after}
  - wait: {until: {caught: {pod: db-0, up: db-1}}}
  - wait: {until: {caught: {pod: db-2, up: db-1}}}
expect:
  authority: provable
  newest: [db-0, db-1, db-2]
  members:
    db-0: {server: up, wsrep: Synced 3, verdict: healthy, marks: [after, before]}
    db-1: {server: up, wsrep: Synced 3, verdict: healthy, marks: [after, before]}
    db-2: {server: up, wsrep: Synced 3, verdict: healthy, marks: [after, before]}
  remedies: {db-0: none, db-1: none, db-2: none}
  facts:
    - claim: they remembered who was there, and not what they had
      files: {pod: db-0, query: grastate, equals: zero -1 0}
  trap: The zero UUID identifies no history, yet they serve; a recovery would skip all three as empty.
