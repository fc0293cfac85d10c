name: exec-forbidden
title: The tool's user may read the cluster and may not exec
long: true
members: 2
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - do: {action: api, code: 403, user: 'system:serviceaccount:db:hasteward-backup', resource: pods, subresource: exec}
  - do: {action: api, code: 403, user: 'system:serviceaccount:db:hasteward-repair', resource: pods, subresource: exec}
expect:
  authority: provable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: up, role: primary, ready: true, marks: [before]}
    pg-2: {server: up, role: replica, ready: true, streaming: true, marks: [before]}
  trap: The cluster is healthy. Without exec a tool must report that it cannot tell, not that members are down.
