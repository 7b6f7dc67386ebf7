apiVersion: kactors.dev/v1
kind: Scenario
topology: {masters: 1, nodes: 3}
workload: [mysql-mysql-configmap.yaml, mysql-mysql-services.yaml, mysql-mysql-statefulset.yaml]
faults:
  - {reboot: "@pod:default/mysql-1", at: 5s, for: 20s}
goals:
  - {eventually: {ready: statefulset/mysql}, after: 25s, within: 2m}
chaos: 30s
