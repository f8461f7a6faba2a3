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

  - name: only another installation is up
    interval: 1m
    input_series:
      - {series: 'up{job="other/app-operator", instance="a"}', values: 1x9}
    promql_expr_test:
      - {expr: &firing 'count without (job, alertstate) (ALERTS{alertstate="firing", job!=""})', eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="OperatorDown", severity="critical"}', value: 1}

  - name: a broken parent whose reason alternates, through a change of Pods
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 1x90}
      - {series: 'informer_unhealthy_parents_oldest_seconds{job="app-operator", instance="a", controller="app", condition="Ready", reason="PodProblem"}', values: 0+60x33 stale}
      - {series: 'informer_unhealthy_parents_oldest_seconds{job="app-operator", instance="a", controller="app", condition="Ready", reason="InProgress"}', values: _x34 2040+60x3 stale}
      - {series: 'informer_unhealthy_parents_oldest_seconds{job="app-operator", instance="b", controller="app", condition="Ready", reason="PodProblem"}', values: _x38 2280+60x7 stale}
    promql_expr_test:
      - {expr: *firing, eval_time: 40m, exp_samples: []}
      - expr: *firing
        eval_time: 41m
        exp_samples:
          - {labels: '{alertname="OperatorParentUnhealthy", controller="app", condition="Ready", severity="warning"}', value: 1}
      - {expr: *firing, eval_time: 46m, exp_samples: []}

  - name: a Job whose Pod does not start, and a long Job whose Pod has a brief problem
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 1x90}
      - {series: 'informer_unhealthy_parents_oldest_seconds{job="app-operator", instance="a", controller="broken", condition="Ready", reason="Running"}', values: 0 stale}
      - {series: 'informer_unhealthy_parents_oldest_seconds{job="app-operator", instance="a", controller="broken", condition="Ready", reason="PodProblem"}', values: _ 60+60x89}
      - {series: 'informer_unhealthy_parents_oldest_seconds{job="app-operator", instance="a", controller="long", condition="Ready", reason="Running"}', values: 0+60x49 stale _x4 3300+60x35}
      - {series: 'informer_unhealthy_parents_oldest_seconds{job="app-operator", instance="a", controller="long", condition="Ready", reason="PodProblem"}', values: _x50 3000+60x4 stale}
    promql_expr_test:
      - expr: count by (alertname, controller) (count_over_time(ALERTS{alertstate="firing"}[90m]))
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="OperatorParentUnhealthy", controller="broken"}', value: 1}

  - name: data at risk, as the leader and a standby see it
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 1x90}
      - {series: 'informer_unhealthy_parents{job="app-operator", instance="a", controller="app", condition="Ready", reason="ClaimDeleted"}', values: 1x50}
      - {series: 'informer_unhealthy_parents{job="app-operator", instance="b", controller="app", condition="Ready", reason="ClaimDeleted"}', values: 1x50}
      - {series: 'informer_unhealthy_parents_oldest_seconds{job="app-operator", instance="a", controller="app", condition="Ready", reason="ClaimDeleted"}', values: 0+60x50}
      - {series: 'informer_unhealthy_parents{job="app-operator", instance="a", controller="app", condition="Ready", reason="NewPassword"}', values: 1x3 stale}
      - {series: 'informer_unhealthy_parents{job="app-operator", instance="a", controller="app", condition="DataIntact", reason="NewPassword"}', values: 1x3 stale}
      - {series: 'informer_unhealthy_parents{job="app-operator", instance="a", controller="app", condition="DataIntact", reason="VolumeReplaced"}', values: 1x3 stale}
      - {series: 'informer_unhealthy_parents{job="app-operator", instance="a", controller="app", condition="DataIntact", reason="NewSecret"}', values: 1x50}
      - {series: 'informer_unhealthy_parents_oldest_seconds{job="app-operator", instance="a", controller="app", condition="DataIntact", reason="NewSecret"}', values: 0+60x50}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="OperatorDataAtRisk", controller="app", reason="ClaimDeleted", severity="critical"}', value: 1}
          - {labels: '{alertname="OperatorDataAtRisk", controller="app", reason="NewPassword", severity="critical"}', value: 1}
          - {labels: '{alertname="OperatorDataAtRisk", controller="app", reason="VolumeReplaced", severity="critical"}', value: 1}
      - expr: *firing
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="OperatorDataAtRisk", controller="app", reason="ClaimDeleted", severity="critical"}', value: 1}
          - {labels: '{alertname="OperatorParentUnhealthy", controller="app", condition="DataIntact", severity="warning"}', value: 1}

  - name: one key always fails while another succeeds once a minute
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 1x90}
      - {series: 'informer_controller_oldest_failure_seconds{job="app-operator", instance="a", controller="app"}', values: 0+60x60}
      - {series: 'informer_controller_oldest_failure_seconds{job="app-operator", instance="b", controller="app"}', values: 0x60}
      - {series: 'controller_runtime_reconcile_errors_total{job="app-operator", instance="a", controller="app"}', values: 0x15 1x16 2x16}
      - {series: 'controller_runtime_reconcile_total{job="app-operator", instance="a", controller="app"}', values: 0+1x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 30m, exp_samples: []}
      - expr: *firing
        eval_time: 31m
        exp_samples:
          - {labels: '{alertname="OperatorObjectKeepsFailing", controller="app", severity="warning"}', value: 1}

  - name: half of the reconciles fail, each key briefly
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 1x90}
      - {series: 'informer_controller_oldest_failure_seconds{job="app-operator", instance="a", controller="app"}', values: 20x29 0x30}
      - {series: 'informer_controller_oldest_failure_seconds{job="app-operator", instance="b", controller="app"}', values: 0x60}
      - {series: 'informer_controller_paused{job="app-operator", instance="a", controller="app"}', values: 0x60}
      - {series: 'informer_controller_paused{job="app-operator", instance="b", controller="app"}', values: 1x60}
      - {series: 'controller_runtime_reconcile_errors_total{job="app-operator", instance="a", controller="app"}', values: 0+5x29 145x30}
      - {series: 'controller_runtime_reconcile_total{job="app-operator", instance="a", controller="app"}', values: 0+10x60}
    promql_expr_test:
      - expr: *firing
        eval_time: 29m
        exp_samples:
          - {labels: '{alertname="OperatorReconcileErrors", controller="app", severity="warning"}', value: 1}
      - {expr: *firing, eval_time: 36m, exp_samples: []}

  - name: half of the reconciles fail, and each key recovers before the next scrape
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 1x90}
      - {series: 'informer_controller_oldest_failure_seconds{job="app-operator", instance="a", controller="app"}', values: 0x60}
      - {series: 'informer_controller_oldest_failure_seconds{job="app-operator", instance="b", controller="app"}', values: 0x60}
      - {series: 'informer_controller_paused{job="app-operator", instance="a", controller="app"}', values: 0x60}
      - {series: 'informer_controller_paused{job="app-operator", instance="b", controller="app"}', values: 1x60}
      - {series: 'controller_runtime_reconcile_errors_total{job="app-operator", instance="a", controller="app"}', values: 0+5x29 145x30}
      - {series: 'controller_runtime_reconcile_total{job="app-operator", instance="a", controller="app"}', values: 0+10x60}
    promql_expr_test:
      - expr: *firing
        eval_time: 29m
        exp_samples:
          - {labels: '{alertname="OperatorReconcileErrors", controller="app", severity="warning"}', value: 1}
      - {expr: *firing, eval_time: 36m, exp_samples: []}

  - name: a leader of an earlier release fails beside a new standby
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 1x90}
      - {series: 'informer_controller_oldest_failure_seconds{job="app-operator", instance="b", controller="app"}', values: 0x60}
      - {series: 'informer_controller_paused{job="app-operator", instance="a", controller="app"}', values: 0x60}
      - {series: 'informer_controller_paused{job="app-operator", instance="b", controller="app"}', values: 1x60}
      - {series: 'controller_runtime_reconcile_errors_total{job="app-operator", instance="a", controller="app"}', values: 0+5x60}
      - {series: 'controller_runtime_reconcile_total{job="app-operator", instance="a", controller="app"}', values: 0+10x60}
    promql_expr_test:
      - expr: *firing
        eval_time: 29m
        exp_samples:
          - {labels: '{alertname="OperatorReconcileErrors", controller="app", severity="warning"}', value: 1}

  - name: two typos of a minute each
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 1x90}
      - {series: 'informer_controller_oldest_failure_seconds{job="app-operator", instance="a", controller="app"}', values: 0x4 50 0x13 50 0x40}
      - {series: 'informer_controller_paused{job="app-operator", instance="a", controller="app"}', values: 0x60}
      - {series: 'controller_runtime_reconcile_errors_total{job="app-operator", instance="a", controller="app"}', values: 0x4 13x14 26x40}
      - {series: 'controller_runtime_reconcile_total{job="app-operator", instance="a", controller="app"}', values: 0x4 14x14 28x40}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

  - name: a fight over a child
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 1x90}
      - {series: 'informer_controller_rewriting_keys{job="app-operator", instance="a", controller="app"}', values: 1x20}
      - {series: 'informer_controller_rewriting_keys{job="app-operator", instance="b", controller="app"}', values: 0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 14m, exp_samples: []}
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="OperatorKeepsRewriting", controller="app", severity="warning"}', value: 1}

  - name: abandoned cleanups and panics, before the first scrape and much later
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 1x140}
      - {series: 'informer_abandoned_cleanups_total{job="app-operator", instance="a", controller="app"}', values: _ 1x68 2x70}
      - {series: 'informer_handler_panics_total{job="app-operator", instance="a", resource="pods"}', values: _ 1x68 2x70}
    promql_expr_test:
      - {expr: *firing, eval_time: 0m, exp_samples: []}
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="OperatorCleanupAbandoned", controller="app", severity="warning"}', value: 1}
          - {labels: '{alertname="OperatorHandlerPanics", instance="a", resource="pods", severity="warning"}', value: 1}
      - {expr: *firing, eval_time: 69m, exp_samples: []}
      - expr: *firing
        eval_time: 70m
        exp_samples:
          - {labels: '{alertname="OperatorCleanupAbandoned", controller="app", severity="warning"}', value: 1}
          - {labels: '{alertname="OperatorHandlerPanics", instance="a", resource="pods", severity="warning"}', value: 1}
      - {expr: *firing, eval_time: 131m, exp_samples: []}

  - name: replicas lose the Lease in turn
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 1x90}
      - {series: 'informer_lost_leases_total{job="app-operator", instance="a", name="lock"}', values: 0x4 1x9 2x9}
      - {series: 'informer_lost_leases_total{job="app-operator", instance="b", name="lock"}', values: 0x9 1x9 2x4}
    promql_expr_test:
      - {expr: *firing, eval_time: 14m, exp_samples: []}
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="OperatorLosesLease", name="lock", severity="warning"}', value: 1}

  - name: replicas crash in turn
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 1x90}
      - {series: 'process_start_time_seconds{job="app-operator", instance="a"}', values: 0x4 300x9 900x9}
      - {series: 'process_start_time_seconds{job="app-operator", instance="b"}', values: 0x9 600x9 1200x4}
    promql_expr_test:
      - {expr: *firing, eval_time: 14m, exp_samples: []}
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="OperatorRestarting", instance="a", severity="warning"}', value: 1}

  - name: releases that stall on a permission, and on a Pod that never starts
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 1x90}
      - {series: 'informer_unmet_needs{job="app-operator", instance="b", severity="error"}', values: 1x11 stale}
      - {series: 'up{job="app-operator", instance="c"}', values: 0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="OperatorUnmetNeeds", instance="b", severity="warning"}', value: 1}
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="OperatorReplicaDown", instance="c", severity="warning"}', value: 1}

  - name: a blocked handler
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 1x90}
      - {series: 'informer_handler_pause_seconds{job="app-operator", instance="a", resource="pods"}', values: 0+60x20}
      - {series: 'informer_handler_pending_notifications{job="app-operator", instance="a", resource="pods"}', values: 1024x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="OperatorHandlerBlocksCache", instance="a", resource="pods", severity="warning"}', value: 1}
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="OperatorHandlerBlocksCache", instance="a", resource="pods", severity="warning"}', value: 1}
          - {labels: '{alertname="OperatorHandlerBacklog", instance="a", resource="pods", severity="warning"}', value: 1}

  - name: a restart of each replica, and one outage that costs every shard its Lease
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 1x9 0x1 1x48}
      - {series: 'up{job="app-operator", instance="b"}', values: 1x9 0x1 1x48}
      - {series: 'process_start_time_seconds{job="app-operator", instance="a"}', values: 0x9 stale _ 700x48}
      - {series: 'process_start_time_seconds{job="app-operator", instance="b"}', values: 0x9 stale _ 700x48}
      - {series: 'informer_abandoned_cleanups_total{job="app-operator", instance="a", controller="app"}', values: 0x9 stale _ 0x48}
      - {series: 'informer_handler_panics_total{job="app-operator", instance="a", resource="pods"}', values: 0x9 stale _ 0x48}
      - {series: 'informer_lost_leases_total{job="app-operator", instance="a", name="apps-0"}', values: 0x29 1x30}
      - {series: 'informer_lost_leases_total{job="app-operator", instance="a", name="apps-1"}', values: 0x29 1x30}
      - {series: 'informer_lost_leases_total{job="app-operator", instance="a", name="apps-2"}', values: 0x29 1x30}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

  - name: two rolling updates, with a slow image pull and a late role
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 1x19 stale}
      - {series: 'up{job="app-operator", instance="b"}', values: _x10 0x5 1x15 stale}
      - {series: 'up{job="app-operator", instance="c"}', values: _x30 1x30}
      - {series: 'process_start_time_seconds{job="app-operator", instance="a"}', values: 0x19 stale}
      - {series: 'process_start_time_seconds{job="app-operator", instance="b"}', values: _x16 900x15 stale}
      - {series: 'process_start_time_seconds{job="app-operator", instance="c"}', values: _x30 1800x30}
      - {series: 'informer_unmet_needs{job="app-operator", instance="b", severity="error"}', values: _x16 1x2 0x12 stale}
      - {series: 'informer_unmet_needs{job="app-operator", instance="c", severity="warning"}', values: _x30 2x30}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

  - name: a held rollout, a parent that is released from it, and a long Job
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 1x90}
      - {series: 'informer_unhealthy_parents_oldest_seconds{job="app-operator", instance="a", controller="app", condition="Ready", reason="Held"}', values: 9000+60x60}
      - {series: 'informer_unhealthy_parents_oldest_seconds{job="app-operator", instance="a", controller="app", condition="Ready", reason="AwaitingRollout"}', values: 9000+60x60}
      - {series: 'informer_unhealthy_parents_oldest_seconds{job="app-operator", instance="a", controller="app", condition="Ready", reason="Running"}', values: 9000+60x60}
      - {series: 'informer_unhealthy_parents_oldest_seconds{job="app-operator", instance="a", controller="app", condition="Ready", reason="InProgress"}', values: _x20 10200+60x7 stale}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

  - name: a busy fleet, in which some parent is always starting and some key is always retried
    interval: 1m
    input_series:
      - {series: 'up{job="app-operator", instance="a"}', values: 1x90}
      - {series: 'informer_unhealthy_parents{job="app-operator", instance="a", controller="app", condition="Ready", reason="InProgress"}', values: 40x60}
      - {series: 'informer_unhealthy_parents_oldest_seconds{job="app-operator", instance="a", controller="app", condition="Ready", reason="InProgress"}', values: 400x60}
      - {series: 'informer_unhealthy_parents{job="app-operator", instance="a", controller="app", condition="Ready", reason="ClaimDeleted"}', values: _x9 1 stale}
      - {series: 'informer_controller_oldest_failure_seconds{job="app-operator", instance="a", controller="app"}', values: 30x60}
      - {series: 'informer_controller_paused{job="app-operator", instance="a", controller="app"}', values: 0x60}
      - {series: 'controller_runtime_reconcile_errors_total{job="app-operator", instance="a", controller="app"}', values: 0+5x60}
      - {series: 'controller_runtime_reconcile_total{job="app-operator", instance="a", controller="app"}', values: 0+500x60}
      - {series: 'informer_controller_rewriting_keys{job="app-operator", instance="a", controller="app"}', values: 0x9 1x4 0x9 1x4 0x30}
      - {series: 'informer_handler_pause_seconds{job="app-operator", instance="a", resource="pods"}', values: 2x60}
      - {series: 'informer_handler_pending_notifications{job="app-operator", instance="a", resource="pods"}', values: 5000x4 20x55}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}
