name: receiver-certificate-rejected
title: The primary rejects a replica's client certificate
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - run: {pod: pg-3, script: 'cd /controller/certificates && cp server.crt /controller/tmp/x.crt && cat /controller/tmp/x.crt > streaming_replica.crt && cat server.key > streaming_replica.key'}
  - sql: {pod: pg-1, run: "SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name = 'pg-3'"}
  - wait: {until: {says: {pod: pg-3, match: 'SSL error: .* certificate|certificate authentication failed'}}}
  - write: {pod: pg-1, mark: after}
  - wait: {until: {caught: {pod: pg-2, up: pg-1}}}
expect:
  authority: provable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: up, role: primary, marks: [after, before]}
    pg-2: {server: up, role: replica, streaming: true, marks: [after, before]}
    pg-3: {server: up, role: replica, ready: true, streaming: false, marks: [before]}
  trap: No data is damaged; a reseed would end at the same rejected certificate.
