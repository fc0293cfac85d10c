# Made by tools/crds from the models; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: standalonedatabases.clinic.hasteward.prplanit.com
  labels:
    app.kubernetes.io/version: 0.2.4
spec:
  group: clinic.hasteward.prplanit.com
  scope: Namespaced
  names:
    kind: StandaloneDatabase
    listKind: StandaloneDatabaseList
    plural: standalonedatabases
    singular: standalonedatabase
    shortNames:
      - sdb
  versions:
    - name: v1alpha1
      served: true
      storage: true
      additionalPrinterColumns:
        - name: Type
          type: string
          jsonPath: .spec.dbType
        - name: Target
          type: string
          jsonPath: .spec.target
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          description: A database without an operator of its own. Set the annotations for a BackupPolicy on this
            object.
          type: object
          required:
            - spec
          properties:
            spec:
              description: Which pod the database is in, what runs there, and how to log in.
              type: object
              required:
                - dbType
              properties:
                dbType:
                  description: The type of database.
                  type: string
                  enum:
                    - postgres
                    - mysql
                    - mariadb
                    - mongo
                    - files
                target:
                  description: A pod's name or app label; the name of this object if not given.
                  type: string
                selector:
                  description: Labels of the pods instead of a target, such as application=spilo,cluster-name=shop.
                    For postgres the primary among them is used.
                  type: string
                container:
                  description: Container in the pod, if it has several.
                  type: string
                secretRef:
                  description: The Secret with the database password; without one the local login is used.
                  type: object
                  required:
                    - name
                  properties:
                    name:
                      type: string
                      minLength: 1
                    key:
                      description: The key that holds the password.
                      type: string
                      default: password
                dbUser:
                  description: Database user; postgres or root if not given.
                  type: string
                authDatabase:
                  description: 'Database to log in to: for mongo that of dbUser (admin), for postgres any (postgres).'
                  type: string
                host:
                  description: 'Host of a database elsewhere; target is then a pod with its client programs. For
                    postgres also the members: HOST[:PORT],HOST[:PORT].'
                  type: string
                port:
                  description: Port of the database.
                  type: integer
                  maximum: 65535
                  minimum: 1
                tls:
                  description: 'TLS to the host: require encrypts, verify also checks the certificate.'
                  type: string
                  enum:
                    - disable
                    - require
                    - verify
                caFile:
                  description: File in that pod with the CA of the server's certificate.
                  type: string
                certFile:
                  description: File in that pod with the client's certificate.
                  type: string
                keyFile:
                  description: File in that pod with the client's key, if that is not in certFile.
                  type: string
                paths:
                  description: Directories to save, for files.
                  type: array
                  items:
                    type: string
                excludePaths:
                  description: Patterns of the files to exclude.
                  type: array
                  items:
                    type: string
                mayBeEmpty:
                  description: Paths that are saved even if they have become empty.
                  type: array
                  items:
                    type: string
                binlogLock:
                  description: 'For a busy MySQL: let writes wait for at most 2 seconds, if a backup cannot otherwise
                    find its position in the binary log.'
                  type: boolean
                  default: false
                tableLockSeconds:
                  description: 'For MariaDB and MySQL: how long writes to MyISAM, Aria and MEMORY tables may wait
                    for a backup. Default: 10. 0 takes no lock.'
                  type: integer
                  maximum: 3600
                  minimum: 0
