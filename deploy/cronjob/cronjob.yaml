apiVersion: batch/v1
kind: CronJob
metadata:
  name: hasteward-backup
  labels:
    app.kubernetes.io/name: hasteward
spec:
  schedule: "17 2 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 21600
  jobTemplate:
    spec:
      activeDeadlineSeconds: 86400
      backoffLimit: 3
      # Exit status 75 is temporary, for example another run is active. Other errors would occur again.
      podFailurePolicy:
        rules:
          - action: Ignore
            onPodConditions: [{type: DisruptionTarget, status: "True"}]
          - action: FailJob
            onExitCodes: {containerName: hasteward, operator: NotIn, values: [1, 22, 75, 130, 137, 143]}
      template:
        metadata:
          # The sidecar of a service mesh would keep the pod running.
          annotations:
            linkerd.io/inject: disabled
          labels:
            sidecar.istio.io/inject: "false"
            app.kubernetes.io/name: hasteward
        spec:
          restartPolicy: Never
          serviceAccountName: hasteward
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: hasteward
              image: hasteward
              command: [hasteward]
              args: [backup]
              env:
                - {name: HASTEWARD_ENGINE, value: cnpg}
                - {name: HASTEWARD_CLUSTER, value: pg}
                - name: HASTEWARD_NAMESPACE
                  valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
                - {name: HASTEWARD_BACKUPS_PATH, value: /backups/restic}
                - name: RESTIC_PASSWORD
                  valueFrom: {secretKeyRef: {name: restic-password, key: password}}
                - {name: HASTEWARD_SUMMARY, value: /dev/termination-log}
                - {name: HOME, value: /tmp}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: backups, mountPath: /backups}
                - {name: tmp, mountPath: /tmp}
          volumes:
            - name: backups
              persistentVolumeClaim: {claimName: hasteward-backups}
            - name: tmp
              emptyDir: {}
