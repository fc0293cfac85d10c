name: fence-held-by-others
title: Someone else has already fenced pg-2
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - annotate: {cluster: {cnpg.io/fencedInstances: '["pg-2"]'}}
  - wait: {until: {down: [pg-2]}}
  - do: {action: fence, pod: pg-3}
  - wait: {until: {down: [pg-3]}}
expect:
  authority: provable
  newest: [pg-1, pg-2, pg-3]
  members:
    pg-1: {server: up, role: primary, marks: [before]}
    pg-2: {server: down, marks: [before]}
    pg-3: {server: down, marks: [before]}
  facts:
    - claim: both names are in the list
      value: {path: 'metadata.annotations.cnpg\.io/fencedInstances', equals: '["pg-2", "pg-3"]'}
  trap: Unfencing pg-3 must leave pg-2 in the list.
