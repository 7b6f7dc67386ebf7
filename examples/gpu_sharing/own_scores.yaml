# Every node is scored, and only by the plugin of the policy.
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
percentageOfNodesToScore: 100
profiles:
  - plugins:
      score:
        disabled: [{name: "*"}]
