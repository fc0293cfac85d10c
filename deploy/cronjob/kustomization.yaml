# A backup every night without the operator: `kubectl apply --server-side -k deploy/cronjob`.
# It uses the account, the volume and the Secret of deploy/job, which has to be set up first.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: db
resources:
  - cronjob.yaml
images:
  - name: hasteward
    newTag: 0.2.4
