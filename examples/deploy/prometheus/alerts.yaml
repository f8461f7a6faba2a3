# Prometheus alert rules. Replace "app-operator" with the scrape job of one Deployment.
# This is not a Kubernetes object, so it is in a subfolder, which `kubectl apply -f examples/deploy/` skips.
groups:
  - name: app-operator
    rules:
      - alert: OperatorDown
        expr: absent(up{job="app-operator"} == 1)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No replica of the operator can be scraped.
      # A standby's controllers are paused, so this fires only if no replica leads with current caches.
      - alert: OperatorNotReconciling
        expr: min by (job, controller) (informer_controller_paused{job="app-operator"}) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Controller {{ $labels.controller }} is paused on every replica.
      - alert: OperatorShardWithoutHolder
        expr: max by (job, group, shard) (informer_shard_has_holder{job="app-operator"}) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No replica holds shard {{ $labels.shard }} of {{ $labels.group }}.
      - alert: OperatorCacheNotSynced
        expr: informer_unsynced{job="app-operator"} > 0
        # Shorter than the sync timeout, after which the manager exits.
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no complete list of {{ $labels.resource }}."
      - alert: OperatorCacheStale
        expr: informer_staleness_seconds{job="app-operator"} > 300
        labels: {severity: warning}
        annotations:
          summary: The watch of {{ $labels.resource }} on {{ $labels.instance }} has failed for 5 minutes.
      - alert: OperatorUndecodableObjects
        expr: max by (job, resource) (informer_quarantined_objects{job="app-operator"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Some {{ $labels.resource }} cannot be decoded. The log names them.
      # The window is longer than the longest backoff, 1,000 s, so that one key that keeps failing does not make the alert flap.
      - alert: OperatorReconcileErrors
        expr: >-
          sum by (job, controller) (rate(controller_runtime_reconcile_errors_total{job="app-operator"}[20m]))
          / sum by (job, controller) (rate(controller_runtime_reconcile_total{job="app-operator"}[20m])) > 0.1
        # Longer than the window, so that one failure of an otherwise idle controller does not fire it.
        for: 25m
        labels: {severity: warning}
        annotations:
          summary: Over a tenth of the reconciles of {{ $labels.controller }} fail.
      - alert: OperatorReconcileStuck
        expr: workqueue_longest_running_processor_seconds{job="app-operator"} > 600
        labels: {severity: warning}
        annotations:
          summary: A reconcile of {{ $labels.controller }} on {{ $labels.instance }} has run for 10 minutes.
      - alert: OperatorRolloutStuck
        # A parent is stuck, or parents have waited all that time and are no fewer. One that is meant to wait is held.
        expr: >-
          max by (job, controller) (informer_rollout_oldest_change_seconds{job="app-operator"}) > 1800
          or max by (job, controller) (
            informer_rollout_parents{job="app-operator", state="Waiting"}
              >= informer_rollout_parents{job="app-operator", state="Waiting"} offset 30m
            and min_over_time(informer_rollout_parents{job="app-operator", state="Waiting"}[30m]) > 0
            unless on (job, instance, controller) max_over_time(informer_controller_paused{job="app-operator"}[30m]) == 1
          )
        labels: {severity: warning}
        annotations:
          summary: The rollout of {{ $labels.controller }} has made no progress for 30 minutes.
      # A standby queues every key, so paused controllers are left out.
      - alert: OperatorQueueBacklog
        expr: >-
          workqueue_depth{job="app-operator"} > 100
          and on (job, instance, controller) informer_controller_paused{job="app-operator"} == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Over 100 keys of {{ $labels.controller }} wait for a worker on {{ $labels.instance }}.
