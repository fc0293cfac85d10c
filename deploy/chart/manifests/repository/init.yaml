# Creates the repository once, and fails if it is lost. The chart expects the repository's volume and mount to come first.
apiVersion: batch/v1
kind: Job
metadata:
  name: init-local-backups
  labels:
    app.kubernetes.io/name: hasteward
  annotations:
    # Not PostSync: that waits for the PVC, which may wait for this pod.
    argocd.argoproj.io/hook: Sync
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation,HookSucceeded
spec:
  # The Secret or the BackupRepository may arrive a moment later.
  backoffLimit: 2
  # A Job cannot be changed, so one that stayed would make `kubectl apply` fail at the next version.
  ttlSecondsAfterFinished: 3600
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
      serviceAccountName: hasteward-run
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
          args: [init, --if-missing, "--backups-path=kubernetes:local-backups"]
          env:
            - {name: HASTEWARD_SUMMARY, value: /dev/termination-log}
            - {name: HOME, value: /tmp}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: backups, mountPath: /backups/restic/local}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: backups
          persistentVolumeClaim: {claimName: local-backups}
        - name: tmp
          emptyDir: {}
