# For promtool. `printed.rs` runs it on the output of `manifests --namespace ops --alerts`.
rule_files: [alerts.yaml]
tests:
  - name: the label survives `absent` and `by`
    interval: 1m
    input_series:
      - {series: 'informer_unhealthy_parents{job="ops/app-operator", namespace="ops", controller="app", reason="ClaimDeleted"}', values: 1x9}
      - {series: 'informer_unsynced{job="ops/app-operator", namespace="ops", resource="pods"}', values: 1x9}
    promql_expr_test:
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="OperatorDown", namespace="ops"}', value: 1}
          - {labels: '{alertname="OperatorDataAtRisk", namespace="ops"}', value: 1}
          - {labels: '{alertname="OperatorCacheNotSynced", namespace="ops"}', value: 1}
