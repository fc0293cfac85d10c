# Prometheus: rule_files: [alerts.yaml]. With the Prometheus Operator it is the `spec` of a PrometheusRule.
groups:
  - name: hasteward
    rules:
      # The operator compares each task with its own schedule, so these alerts need no threshold.
      - alert: HastewardTaskOverdue
        expr: >-
          max by (engine, namespace, cluster, promise, repository, obstacle)
          (hasteward_promise_broken_seconds{promise=~"backup|native|copy|verify|native-verify"})
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }}: no {{ $labels.promise }} has succeeded in time ({{ $labels.obstacle }})"
          description: It has been due for {{ $value | humanizeDuration }}. `hasteward get status -n {{ $labels.namespace }}` says why.

      - alert: HastewardLogsNotSaved
        expr: max by (engine, namespace, cluster, repository, obstacle) (hasteward_promise_broken_seconds{promise="logs"})
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }}: new transactions are not safe in the repository ({{ $labels.obstacle }})"
          description: The log backup has stopped, or the saved logs have a break. `hasteward get status -n {{ $labels.namespace }}` shows the last recoverable time.

      - alert: HastewardUpkeepOverdue
        expr: max by (promise, repository, obstacle) (hasteward_promise_broken_seconds{promise=~"prune|check"})
        labels: {severity: warning}
        annotations:
          summary: "Repository {{ $labels.repository }}: no {{ $labels.promise }} has succeeded in time ({{ $labels.obstacle }})"
          description: It has been due for {{ $value | humanizeDuration }}. `hasteward get status -A` says why.

      - alert: HastewardProtectionLost
        expr: max by (engine, namespace, cluster, obstacle) (hasteward_promise_broken_seconds{promise="policy"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }}: its policy is not carried out ({{ $labels.obstacle }})"
          description: "`hasteward get status -n {{ $labels.namespace }}` says why."

      - alert: HastewardStatusNotWritten
        expr: max by (engine, namespace, cluster, repository) (hasteward_promise_broken_seconds{promise="status"})
        labels: {severity: warning}
        annotations:
          summary: The operator cannot write the status of {{ or $labels.cluster $labels.repository }}
          description: Scheduled runs continue. `hasteward get status -A` shows the error. Check whether the database's own operator is down.

      - alert: HastewardBackupOverdue
        expr: max by (engine, namespace, cluster) (hasteward_backup_overdue_seconds) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: No backup of {{ $labels.namespace }}/{{ $labels.cluster }} since one was due
          description: It has been due for {{ $value | humanizeDuration }}. `kubectl describe` on the cluster's object shows why.

      - alert: HastewardBackupMissing
        expr: max by (engine, namespace, cluster) (hasteward_backup_overdue_seconds) > 86400
        labels: {severity: critical}
        annotations:
          summary: No backup of {{ $labels.namespace }}/{{ $labels.cluster }} for more than a day after one was due
          description: It has been due for {{ $value | humanizeDuration }}.

      - alert: HastewardBackupNotVerified
        expr: min by (engine, namespace, cluster) (hasteward_backup_verified_age_seconds) > 35 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Backups of {{ $labels.namespace }}/{{ $labels.cluster }} have had no recent restore test
          description: The last restore test was {{ $value | humanizeDuration }} ago.

      - alert: HastewardSplitBrain
        expr: max by (engine, namespace, cluster) (hasteward_triage_result{result="split-brain"}) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }}: members have accepted writes independently of each other"
          description: "hasteward triage -e {{ $labels.engine }} -n {{ $labels.namespace }} -c {{ $labels.cluster }}"

      - alert: HastewardDatabaseUnhealthy
        # A member in a crash loop makes the result alternate, which must not restart the 30 minutes.
        expr: >-
          max by (engine, namespace, cluster) (hasteward_triage_result{result!="healthy"}) == 1
          and max by (engine, namespace, cluster) (max_over_time(hasteward_triage_result{result="unhealthy"}[10m])) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }} is unhealthy"
          description: "hasteward triage -e {{ $labels.engine }} -n {{ $labels.namespace }} -c {{ $labels.cluster }}"

      - alert: HastewardDatabaseUnknown
        expr: max by (engine, namespace, cluster) (hasteward_triage_result{result="unknown"}) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Triage cannot determine the health of {{ $labels.namespace }}/{{ $labels.cluster }}
          description: "hasteward triage -e {{ $labels.engine }} -n {{ $labels.namespace }} -c {{ $labels.cluster }}"

      - alert: HastewardFailoverOff
        expr: max by (engine, namespace, cluster) (hasteward_needs_attention{code="repair.paused"})
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }}: failover is off, because a repair was interrupted"
          description: "hasteward repair -e {{ $labels.engine }} -n {{ $labels.namespace }} -c {{ $labels.cluster }}"

      - alert: HastewardRepairFailed
        expr: sum by (engine, namespace, cluster) (increase(hasteward_repair_total{status="failure"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: A repair of {{ $labels.namespace }}/{{ $labels.cluster }} has failed
          description: The Events of the cluster's object say why.

      - alert: HastewardRepositoryDamaged
        expr: min by (repository) (hasteward_repository_check_result) == 0
        labels: {severity: critical}
        annotations:
          summary: Repository {{ $labels.repository }} is damaged
          description: kubectl describe backuprepository {{ $labels.repository }}

      - alert: HastewardRepositoryNotReady
        expr: min by (repository) (hasteward_repository_ready) == 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: Repository {{ $labels.repository }} cannot be opened, or is full
          description: kubectl describe backuprepository {{ $labels.repository }}

      - alert: HastewardQueueStuck
        expr: max(hasteward_queue_age_seconds) > 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Runs that are due do not start
          description: The oldest queued run has waited for {{ $value | humanizeDuration }}. Look for a run that hangs, or allow more parallel runs.

      - alert: HastewardApiSilent
        expr: max by (namespace, pod) (hasteward_watch_silence_seconds) > 180
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The operator gets no response from the API server
          description: The last response was {{ $value | humanizeDuration }} ago. The operator does not see changes in the cluster.

      - alert: HastewardStalled
        expr: max(hasteward_step_age_seconds) > 300
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The operator is the leader, but makes no progress
          description: For {{ $value | humanizeDuration }}, no task was started or evaluated. The operator's log says why.

      - alert: HastewardDown
        expr: max(hasteward_leader) == 0 or absent(hasteward_leader)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No hasteward operator is active
          description: Nothing is backed up, and no database is triaged.

  - name: hasteward-verdict
    rules:
      # All reasons of `hasteward get status` that have no alert above.
      - alert: HastewardNeedsAttention
        expr: >-
          max by (engine, namespace, cluster, repository, about, code) (
          hasteward_needs_attention{about!~"health|policy|status|repository|backup|native|logs|copy|verify|native-verify|prune|check",
          code!~"backup.shrunk|backup.incomplete|repair.paused"}
          or hasteward_needs_attention{code="status.unlisted"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ or $labels.cluster $labels.repository "hasteward" }} needs attention ({{ $labels.code }})'
          description: "`hasteward get status -A` or `kubectl describe backuppolicies` says why, and what to do."
