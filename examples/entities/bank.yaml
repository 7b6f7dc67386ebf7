# It needs the Secret bank-certificates; docs/tutorial/entities.md has the commands.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: bank}
spec:
  replicas: 3
  serviceName: bank-peers
  podManagementPolicy: Parallel  # no pod becomes ready without the others
  selector: {matchLabels: {app: bank}}
  template:
    metadata: {labels: {app: bank}}
    spec:
      affinity:
        podAntiAffinity:  # the loss of one node must leave a majority
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: bank}}}
      securityContext: {fsGroup: 1000}
      containers:
        - name: bank
          image: bank:1
          # Without the timeout, a client that does not read would keep the server from stopping.
          args: [--host=0.0.0.0, --port=8080, --timeout-graceful-shutdown=5, --no-access-log]
          env:
            - {name: NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - name: PEERS
              value: >-
                {"bank-0": "bank-0.bank-peers:7000",
                "bank-1": "bank-1.bank-peers:7000",
                "bank-2": "bank-2.bank-peers:7000"}
            - {name: LISTEN, value: "0.0.0.0:7000"}
            - {name: DATA, value: /data/entities}
            - {name: CERTIFICATES, value: /certificates}
          ports:
            - {name: http, containerPort: 8080}
            - {name: peers, containerPort: 7000}
          resources: {requests: {cpu: 250m, memory: 256Mi}}
          readinessProbe: {httpGet: {port: http, path: /ready}, periodSeconds: 2}
          # Not /ready, because a restart does not help a pod whose peers are down.
          livenessProbe: {httpGet: {port: http, path: /metrics}, timeoutSeconds: 5, failureThreshold: 6}
          lifecycle: {preStop: {sleep: {seconds: 3}}}  # until the nodes send it no more calls
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: certificates, mountPath: /certificates, readOnly: true}
      volumes:
        - {name: certificates, secret: {secretName: bank-certificates}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Service
metadata: {name: bank-peers}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # the pods have to find each other to become ready
  selector: {app: bank}
  ports: [{name: peers, port: 7000}]
---
apiVersion: v1
kind: Service
metadata: {name: bank}
spec:
  selector: {app: bank}
  ports: [{name: http, port: 80, targetPort: http}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: bank}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: bank}}
