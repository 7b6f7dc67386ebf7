# A plain application of two workloads: a front end, and a database with a disk.
apiVersion: v1
kind: Secret
metadata: {name: wiki-db}
stringData: {password: example}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: wiki}
spec:
  replicas: 2
  selector: {matchLabels: {app: wiki}}
  template:
    metadata: {labels: {app: wiki}}
    spec:
      containers:
        - name: wiki
          image: example.com/wiki:2.5.1
          ports: [{name: http, containerPort: 3000}]
          env:
            - {name: DB_HOST, value: wiki-db}
            - {name: DB_PASSWORD, valueFrom: {secretKeyRef: {name: wiki-db, key: password}}}
          readinessProbe: {httpGet: {path: /healthz, port: 3000}}
---
apiVersion: v1
kind: Service
metadata: {name: wiki}
spec:
  selector: {app: wiki}
  ports: [{port: 80, targetPort: 3000}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: wiki-db}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 10Gi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: wiki-db}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector: {matchLabels: {app: wiki-db}}
  template:
    metadata: {labels: {app: wiki-db}}
    spec:
      containers:
        - name: postgres
          image: postgres:16.3
          ports: [{name: postgres, containerPort: 5432}]
          env:
            - {name: POSTGRES_PASSWORD, valueFrom: {secretKeyRef: {name: wiki-db, key: password}}}
            - {name: PGDATA, value: /var/lib/postgresql/data/pgdata}
          resources: {requests: {cpu: 250m, memory: 512Mi}}
          readinessProbe: {tcpSocket: {port: 5432}}
          volumeMounts: [{name: data, mountPath: /var/lib/postgresql/data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: wiki-db}}]
---
apiVersion: v1
kind: Service
metadata: {name: wiki-db}
spec:
  selector: {app: wiki-db}
  ports: [{port: 5432, targetPort: 5432}]
