# A prometheus-adapter rule. Only the leader reports this metric, so max() selects its value.
externalRules:
  - seriesQuery: alluvium_controller_desired_replicas
    resources:
      namespaced: false
    name:
      as: alluvium_desired_replicas
    metricsQuery: max(alluvium_controller_desired_replicas{<<.LabelMatchers>>})
