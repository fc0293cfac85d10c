# One command as a Job, in the namespace of the databases. Replace `namespace: db` with the name of yours.
#
#   kubectl apply -f deploy/job/hasteward-job.yaml -l app.kubernetes.io/component=rbac       once
#   kubectl apply -f deploy/job/hasteward-job.yaml -l app.kubernetes.io/component=storage    once
#   kubectl create secret generic restic-password -n db --from-literal=password=...          once
#   kubectl apply -f deploy/job/hasteward-job.yaml -l app.kubernetes.io/component=job        each time
#
# Before each run, write the command and the cluster into the Job at the end of this file, and remove the Job of the
# last one: kubectl delete job hasteward -n db --ignore-not-found
apiVersion: v1
kind: ServiceAccount
metadata:
  name: hasteward
  namespace: db
  labels:
    app.kubernetes.io/name: hasteward
    app.kubernetes.io/component: rbac
---
# The same rules as the ClusterRole hasteward-repair of deploy/rbac.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hasteward
  namespace: db
  labels:
    app.kubernetes.io/name: hasteward
    app.kubernetes.io/component: rbac
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, create, delete, patch]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [list, create, delete]
  - apiGroups: [""]
    resources: [resourcequotas]
    verbs: [list]
  - apiGroups: [postgresql.cnpg.io]
    resources: [clusters]
    verbs: [get, list, patch]
  - apiGroups: [postgresql.cnpg.io]
    resources: [clusters/status]
    verbs: [patch]
  - apiGroups: [postgresql.cnpg.io]
    resources: [poolers, databases, publications, subscriptions]
    verbs: [list]
  - apiGroups: [postgresql.cnpg.io]
    resources: [backups]
    verbs: [get, list, create]
  - apiGroups: [""]
    resources: [pods/exec]
    verbs: [get, create]
  # Triage reads the log of a server that does not start.
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  # The journal of a repair: the next run uses it to finish or undo an interrupted one.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, create, update, delete]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
  # The run of a DatabaseRestore writes its id there before it changes anything, so that no second run does.
  - apiGroups: [clinic.hasteward.prplanit.com]
    resources: [databaserestores]
    verbs: [get]
  - apiGroups: [clinic.hasteward.prplanit.com]
    resources: [databaserestores/status]
    verbs: [patch]
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get]
  # The clusters of the other engines, for `get status`.
  - apiGroups: [k8s.mariadb.com]
    resources: [mariadbs]
    verbs: [list]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [list]
  - apiGroups: [clinic.hasteward.prplanit.com]
    resources: [standalonedatabases]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hasteward
  namespace: db
  labels:
    app.kubernetes.io/name: hasteward
    app.kubernetes.io/component: rbac
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hasteward
subjects:
  - kind: ServiceAccount
    name: hasteward
    namespace: db
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: hasteward-backups
  namespace: db
  labels:
    app.kubernetes.io/name: hasteward
    app.kubernetes.io/component: storage
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 50Gi
---
apiVersion: batch/v1
kind: Job
metadata:
  name: hasteward
  namespace: db
  labels:
    app.kubernetes.io/name: hasteward
    app.kubernetes.io/component: job
spec:
  backoffLimit: 0
  template:
    metadata:
      # The sidecar of a service mesh would keep the pod running.
      annotations:
        linkerd.io/inject: disabled
      labels:
        sidecar.istio.io/inject: "false"
        app.kubernetes.io/name: hasteward
        app.kubernetes.io/component: job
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
          image: hasteward:0.2.4
          command: [hasteward]
          # The first time: init. Then triage, backup, repair, restore, `get backups` (as two words), ...
          args: [triage]
          env:
            - {name: HASTEWARD_ENGINE, value: cnpg}
            - {name: HASTEWARD_CLUSTER, value: pg}
            - {name: HASTEWARD_NAMESPACE, value: db}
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
