# promtool test rules alerts.test.yaml
rule_files: [../../../runtime/src/operators/program/alerts/webhooks.yaml]
tests:
  - name: no replica
    interval: 1m
    input_series:
      - {series: 'up{job="JOB", instance="a"}', values: 0x9}
    promql_expr_test:
      - {expr: &firing 'count without (job, alertstate) (ALERTS{alertstate="firing", job!=""})', eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="OperatorWebhooksDown", severity="critical"}', value: 1}

  - name: a certificate of five hours expires after one, and only one replica has its successor
    interval: 1m
    input_series:
      - {series: 'up{job="JOB", instance="a"}', values: 1x90}
      - {series: 'informer_webhook_certificate_expiration_timestamp_seconds{job="JOB", instance="a"}', values: 3600x90}
      - {series: 'informer_webhook_certificate_lifetime_seconds{job="JOB", instance="a"}', values: 18000x90}
      - {series: 'informer_webhook_certificate_expiration_timestamp_seconds{job="JOB", instance="b"}', values: 15600x90}
      - {series: 'informer_webhook_certificate_lifetime_seconds{job="JOB", instance="b"}', values: 18000x90}
    promql_expr_test:
      - {expr: *firing, eval_time: 30m, exp_samples: []}
      - expr: *firing
        eval_time: 31m
        exp_samples:
          - {labels: '{alertname="OperatorWebhookCertificateExpiring", severity="warning"}', value: 1}
      - expr: *firing
        eval_time: 61m
        exp_samples:
          - {labels: '{alertname="OperatorWebhookCertificateExpired", severity="critical"}', value: 1}

  - name: a certificate of a year has 14 days and 10 minutes left
    interval: 1m
    input_series:
      - {series: 'up{job="JOB", instance="a"}', values: 1x90}
      - {series: 'informer_webhook_certificate_expiration_timestamp_seconds{job="JOB", instance="a"}', values: 1210200x20}
      - {series: 'informer_webhook_certificate_lifetime_seconds{job="JOB", instance="a"}', values: 31536000x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="OperatorWebhookCertificateExpiring", severity="warning"}', value: 1}

  - name: a validator panics
    interval: 1m
    input_series:
      - {series: 'up{job="JOB", instance="a"}', values: 1x90}
      - {series: 'controller_runtime_webhook_requests_total{job="JOB", instance="a", webhook="/validate", code="500"}', values: 0+1x20}
      - {series: 'controller_runtime_webhook_requests_total{job="JOB", instance="a", webhook="/validate", code="200"}', values: 0+3x20}
      - {series: 'controller_runtime_webhook_requests_total{job="JOB", instance="a", webhook="/convert", code="200"}', values: 0+900x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 15m, exp_samples: []}
      - expr: *firing
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="OperatorWebhookErrors", webhook="/validate", severity="warning"}', value: 1}

  - name: a restart, one failed request, bad requests, and a certificate of an hour that is renewed in time
    interval: 1m
    input_series:
      - {series: 'up{job="JOB", instance="a"}', values: 1x9 0x1 1x48}
      - {series: 'informer_webhook_certificate_expiration_timestamp_seconds{job="JOB", instance="a"}', values: 3600x41 6000x18}
      - {series: 'informer_webhook_certificate_lifetime_seconds{job="JOB", instance="a"}', values: 3600x60}
      - {series: 'controller_runtime_webhook_requests_total{job="JOB", instance="a", webhook="/validate", code="500"}', values: 0x19 1x40}
      - {series: 'controller_runtime_webhook_requests_total{job="JOB", instance="a", webhook="/mutate", code="400"}', values: 0+1x60}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}
