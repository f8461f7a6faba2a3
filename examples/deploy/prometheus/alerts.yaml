# Printed by `manifests --alerts`. Each group has the name of its scrape job.
groups:
  - name: "app-operator"
    rules:
      - alert: OperatorDown
        expr: absent(up{job="app-operator"} == 1)
        for: 5m
        labels: {severity: critical, job: "app-operator"}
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
      # It is silent once no key has failed for 5 minutes. The counter shows failures between scrapes, and the gauge a key in a long backoff.
      # A leader of an earlier release lacks that gauge, and a standby's is 0.
      - alert: OperatorReconcileErrors
        expr: >-
          sum by (job, controller) (rate(controller_runtime_reconcile_errors_total{job="app-operator"}[20m]))
          / sum by (job, controller) (rate(controller_runtime_reconcile_total{job="app-operator"}[20m])) > 0.1
          unless on (job, controller) (
            max by (job, controller) (max_over_time(informer_controller_oldest_failure_seconds{job="app-operator"}[5m])) == 0
            and sum by (job, controller) (rate(controller_runtime_reconcile_errors_total{job="app-operator"}[5m])) == 0
            and on (job, controller) (
              informer_controller_oldest_failure_seconds{job="app-operator"} and informer_controller_paused{job="app-operator"} == 0
            )
          )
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
      # `reason` is not a label, because it can alternate while a parent stays broken, which would restart `for`.
      # The first three reasons can last without a fault, and OperatorDataAtRisk has the others.
      - alert: OperatorParentUnhealthy
        expr: >-
          max by (job, controller, condition) (informer_unhealthy_parents_oldest_seconds{
            job="app-operator", reason!~"Held|AwaitingRollout|Running|ClaimDeleted|NewPassword|VolumeReplaced"
          }) > 1800
        # The age includes the time under an earlier reason, so a parent that was held needs time to become ready.
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: An object of {{ $labels.controller }} has had {{ $labels.condition }}=False for over 30 minutes.
      - alert: OperatorDataAtRisk
        expr: >-
          max by (job, controller, reason) (
            informer_unhealthy_parents{job="app-operator", reason=~"ClaimDeleted|NewPassword|VolumeReplaced"}
          ) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: An object of {{ $labels.controller }} reports {{ $labels.reason }}. Describe it before you restart its Pods.
      - alert: OperatorObjectKeepsFailing
        expr: max by (job, controller) (informer_controller_oldest_failure_seconds{job="app-operator"}) > 1800
        labels: {severity: warning}
        annotations:
          summary: The reconcile of an object of {{ $labels.controller }} has failed for 30 minutes. The log names it.
      - alert: OperatorKeepsRewriting
        expr: max by (job, controller) (informer_controller_rewriting_keys{job="app-operator"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Controller {{ $labels.controller }} keeps rewriting a child or a status. The log names it.
      # `increase` misses what a replica has counted before its first scrape, so a new series counts in full.
      - alert: OperatorCleanupAbandoned
        expr: >-
          sum by (job, controller) (
            increase(informer_abandoned_cleanups_total{job="app-operator"}[1h]) > 0
            or informer_abandoned_cleanups_total{job="app-operator"} > 0
              unless last_over_time(informer_abandoned_cleanups_total{job="app-operator"}[1d] offset 1h)
          )
        labels: {severity: warning}
        annotations:
          summary: Controller {{ $labels.controller }} gave up a cleanup in the last hour, so resources may be left.
      # `increase` extrapolates, so two losses give a little more than 2.
      - alert: OperatorLosesLease
        expr: sum by (job, name) (increase(informer_lost_leases_total{job="app-operator"}[30m])) > 2.5
        labels: {severity: warning}
        annotations:
          summary: The Lease {{ $labels.name }} was lost three times or more in 30 minutes.
      # A new Pod has a new series, so a rolling update does not count.
      - alert: OperatorRestarting
        expr: changes(process_start_time_seconds{job="app-operator"}[1h]) > 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has restarted {{ $value }} times in an hour."
      # A replica that exits before its first scrape has no start time.
      - alert: OperatorReplicaDown
        expr: up{job="app-operator"} == 0 and on (job) up{job="app-operator"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped, although another replica can."
      - alert: OperatorUnmetNeeds
        expr: informer_unmet_needs{job="app-operator", severity="error"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks a permission or a current CRD, which stalls its release. Its log has the fix."
      # A new series counts in full, because the first list usually reaches a handler before the first scrape.
      - alert: OperatorHandlerPanics
        expr: >-
          increase(informer_handler_panics_total{job="app-operator"}[1h]) > 0
          or informer_handler_panics_total{job="app-operator"} > 0
            unless last_over_time(informer_handler_panics_total{job="app-operator"}[1d] offset 1h)
        labels: {severity: warning}
        annotations:
          summary: A handler of {{ $labels.resource }} on {{ $labels.instance }} panicked in the last hour.
      - alert: OperatorHandlerBlocksCache
        expr: informer_handler_pause_seconds{job="app-operator"} > 300
        labels: {severity: warning}
        annotations:
          summary: A handler has blocked the cache of {{ $labels.resource }} on {{ $labels.instance }} for 5 minutes.
      - alert: OperatorHandlerBacklog
        expr: informer_handler_pending_notifications{job="app-operator"} > 100
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Over 100 notifications of {{ $labels.resource }} wait for handlers on {{ $labels.instance }}.
