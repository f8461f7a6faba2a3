# promtool test rules alerts.test.yaml
rule_files: [alerts.yaml]
tests:
  - name: a leader with one failed reconcile, and a standby with a full queue
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 1x60}
      - {series: 'informer_controller_paused{job="app-operator", instance="a", controller="app"}', values: 0x60}
      - {series: 'informer_controller_paused{job="app-operator", instance="b", controller="app"}', values: 1x60}
      - {series: 'workqueue_depth{job="app-operator", instance="a", controller="app", name="app"}', values: 0x60}
      - {series: 'workqueue_depth{job="app-operator", instance="b", controller="app", name="app"}', values: 500x60}
      - {series: 'informer_shard_has_holder{job="app-operator", instance="a", group="apps", shard="0"}', values: 1x60}
      - {series: 'informer_shard_has_holder{job="app-operator", instance="b", group="apps", shard="0"}', values: 0x60}
      - {series: 'controller_runtime_reconcile_errors_total{job="app-operator", instance="a", controller="app"}', values: 0x5 1x54}
      - {series: 'controller_runtime_reconcile_total{job="app-operator", instance="a", controller="app", result="error"}', values: 0x5 1x54}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

  - name: every fault
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 0x60}
      - {series: 'informer_controller_paused{job="app-operator", instance="a", controller="paused"}', values: 1x60}
      - {series: 'informer_controller_paused{job="app-operator", instance="a", controller="app"}', values: 0x60}
      - {series: 'workqueue_depth{job="app-operator", instance="a", controller="app", name="app"}', values: 500x60}
      - {series: 'workqueue_longest_running_processor_seconds{job="app-operator", instance="a", controller="app"}', values: 0+60x60}
      - {series: 'informer_shard_has_holder{job="app-operator", instance="a", group="apps", shard="0"}', values: 0x60}
      - {series: 'informer_unsynced{job="app-operator", instance="a", resource="pods"}', values: 1x60}
      - {series: 'informer_staleness_seconds{job="app-operator", instance="a", resource="pods"}', values: 0+60x60}
      - {series: 'informer_quarantined_objects{job="app-operator", instance="a", resource="pods"}', values: 1x60}
      - {series: 'informer_rollout_oldest_change_seconds{job="app-operator", instance="a", controller="app"}', values: 0+60x60}
      # One key at the longest backoff.
      - {series: 'controller_runtime_reconcile_errors_total{job="app-operator", instance="a", controller="app"}', values: 0x5 1x16 2x16 3x16 4x5}
      - {series: 'controller_runtime_reconcile_total{job="app-operator", instance="a", controller="app", result="error"}', values: 0x5 1x16 2x16 3x16 4x5}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="OperatorDown"}', value: 1}
          - {labels: '{alertname="OperatorNotReconciling"}', value: 1}
          - {labels: '{alertname="OperatorShardWithoutHolder"}', value: 1}
          - {labels: '{alertname="OperatorCacheNotSynced"}', value: 1}
          - {labels: '{alertname="OperatorCacheStale"}', value: 1}
          - {labels: '{alertname="OperatorUndecodableObjects"}', value: 1}
          - {labels: '{alertname="OperatorReconcileErrors"}', value: 1}
          - {labels: '{alertname="OperatorReconcileStuck"}', value: 1}
          - {labels: '{alertname="OperatorRolloutStuck"}', value: 1}
          - {labels: '{alertname="OperatorQueueBacklog"}', value: 1}

  - name: parents wait although none is Progressing, as behind a repair or with no slots
    interval: 1m
    input_series:
      - {series: 'informer_rollout_parents{job="app-operator", instance="a", controller="app", state="Waiting"}', values: 0x9 4x50}
      - {series: 'informer_rollout_parents{job="app-operator", instance="a", controller="app", state="Repairing"}', values: 0x9 2x50}
      # The shard of another replica has finished.
      - {series: 'informer_rollout_parents{job="app-operator", instance="b", controller="app", state="Waiting"}', values: 0x60}
    promql_expr_test:
      - {expr: 'count by (controller) (ALERTS{alertname="OperatorRolloutStuck", alertstate="firing"})', eval_time: 38m, exp_samples: []}
      - {expr: 'count by (controller) (ALERTS{alertname="OperatorRolloutStuck", alertstate="firing"})', eval_time: 41m, exp_samples: [{labels: '{controller="app"}', value: 1}]}

  - name: a slow rollout, a held parent, and two short rollouts half an hour apart
    interval: 1m
    input_series:
      - {series: 'informer_rollout_parents{job="app-operator", instance="a", controller="slow", state="Waiting"}', values: 0x4 9x19 8x19 7x19}
      - {series: 'informer_rollout_parents{job="app-operator", instance="a", controller="held", state="Waiting"}', values: 0x60}
      - {series: 'informer_rollout_parents{job="app-operator", instance="a", controller="held", state="Held"}', values: 1x60}
      - {series: 'informer_rollout_parents{job="app-operator", instance="a", controller="twice", state="Waiting"}', values: 0x4 5x4 0x24 5x4 0x20}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertname="OperatorRolloutStuck"}[1h])', eval_time: 1h, exp_samples: []}

  - name: an old replica that stays as a standby counts every upgraded parent as waiting
    interval: 1m
    input_series:
      - {series: 'informer_rollout_parents{job="app-operator", instance="old", controller="app", state="Waiting"}', values: 0x4 1+1x8 9x46}
      - {series: 'informer_rollout_parents{job="app-operator", instance="new", controller="app", state="Waiting"}', values: _x5 8-1x8 0x46}
      - {series: 'informer_controller_paused{job="app-operator", instance="old", controller="app"}', values: 1x60}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertname="OperatorRolloutStuck"}[1h])', eval_time: 1h, exp_samples: []}
