# Two replicas: one is the leader, and the other takes over 30 seconds after it has died.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hasteward-operator
  labels: &labels
    app.kubernetes.io/name: hasteward
    app.kubernetes.io/component: operator
spec:
  replicas: 2
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8080"
    spec:
      serviceAccountName: hasteward-operator
      enableServiceLinks: false
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: *labels}
      containers:
        - name: hasteward
          image: hasteward
          command: [hasteward]
          args: [serve]
          env:
            # The Jobs run in this namespace, with the image of this pod.
            - name: HASTEWARD_JOB_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: HOME
              value: /tmp
            - name: HASTEWARD_URL_DIR
              value: /notify
          ports:
            - {name: metrics, containerPort: 8080}
            - {name: health, containerPort: 8081}
          startupProbe:
            httpGet: {path: /healthz, port: health}
            periodSeconds: 5
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /healthz, port: health}
            periodSeconds: 20
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: notify, mountPath: /notify, readOnly: true}
      volumes:
        - name: tmp
          emptyDir: {}
        # The URLs for notifications and pings. It can be created or changed at any time.
        - name: notify
          secret: {secretName: hasteward-notify, optional: true}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: hasteward-operator
  labels:
    app.kubernetes.io/name: hasteward
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: hasteward
      app.kubernetes.io/component: operator
