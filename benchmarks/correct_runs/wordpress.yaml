apiVersion: kactors.dev/v1
kind: Scenario
topology: {masters: 1, nodes: 3}
workload:
  - {apiVersion: v1, kind: Secret, metadata: {name: mysql-pass}, stringData: {password: Zq8-example}}
  - wordpress-mysql-deployment.yaml
  - wordpress-wordpress-deployment.yaml
faults:
  - {killContainers: default/tier=mysql, at: 5s, for: 5s}
goals:
  - {eventually: {ready: wordpress-mysql}, after: 10s, within: 2m}
chaos: 20s
