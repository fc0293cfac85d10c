# Prometheus: rule_files: [alerts.yaml]. With the Prometheus Operator it is the `spec` of a PrometheusRule;
# docs/operate/monitoring.md has the command.
groups:
  - name: hasteward
    rules:
      # The operator judges each promise by its own schedule, so these need no threshold.
      - alert: HastewardTaskOverdue
        expr: >-
          max by (engine, namespace, cluster, promise, repository, obstacle)
          (hasteward_promise_broken_seconds{promise=~"backup|native|copy|verify|native-verify"})
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }}: no {{ $labels.promise }} has succeeded in time ({{ $labels.obstacle }})"
          description: It has been due for {{ $value | humanizeDuration }}. `hasteward get status -n {{ $labels.namespace }}` says why.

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
          description: Its runs go on. `hasteward get status -A` has the error; is the database's own operator down?

      - alert: HastewardBackupOverdue
        expr: max by (engine, namespace, cluster) (hasteward_backup_overdue_seconds) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: No backup of {{ $labels.namespace }}/{{ $labels.cluster }} since one was due
          description: It has been due for {{ $value | humanizeDuration }}. `kubectl describe` the cluster's object shows why.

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
          summary: Backups of {{ $labels.namespace }}/{{ $labels.cluster }} have not been restored for a test lately
          description: The last one was {{ $value | humanizeDuration }} ago.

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
          summary: Triage cannot tell how {{ $labels.namespace }}/{{ $labels.cluster }} is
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
          description: The first has waited for {{ $value | humanizeDuration }}. More may run at once, or something hangs.

      - alert: HastewardApiSilent
        expr: max by (namespace, pod) (hasteward_watch_silence_seconds) > 180
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The operator hears nothing of the API server
          description: For {{ $value | humanizeDuration }}. What changes in the cluster goes unnoticed.

      - alert: HastewardStalled
        expr: max(hasteward_step_age_seconds) > 300
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The operator leads, but does not get on
          description: For {{ $value | humanizeDuration }}, nothing was started or judged. Its log says why.

      - alert: HastewardDown
        expr: max(hasteward_leader) == 0 or absent(hasteward_leader)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No hasteward operator is at work
          description: Nothing is backed up, and no database is looked at.

  - name: hasteward-verdict
    rules:
      # All reasons of `hasteward get status` that have no alert above.
      - alert: HastewardNeedsAttention
        expr: >-
          max by (engine, namespace, cluster, repository, about, code) (
          hasteward_needs_attention{about!~"health|policy|status|repository|backup|native|copy|verify|native-verify|prune|check",
          code!~"backup.shrunk|backup.incomplete|repair.paused"}
          or hasteward_needs_attention{code="status.unlisted"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ or $labels.cluster $labels.repository "hasteward" }} needs attention ({{ $labels.code }})'
          description: "`hasteward get status -A` or `kubectl describe backuppolicies` says why, and what to do."
