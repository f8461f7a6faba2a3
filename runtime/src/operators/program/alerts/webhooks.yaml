groups:
  - name: "JOB"
    rules:
      - alert: OperatorWebhooksDown
        expr: absent(up{job="JOB"} == 1)
        for: 5m
        labels: {severity: critical, job: "JOB"}
        annotations:
          summary: No replica of the webhook server can be scraped.
      # In the last 14 days, and the last tenth of its lifetime, so that a short-lived certificate is renewed before that.
      - alert: OperatorWebhookCertificateExpiring
        expr: >-
          min by (job) (
            (informer_webhook_certificate_expiration_timestamp_seconds{job="JOB"} - time() >= 0)
            < clamp_max(informer_webhook_certificate_lifetime_seconds{job="JOB"} / 10, 14 * 86400)
          )
        labels: {severity: warning}
        annotations:
          summary: The certificate of the webhook server expires in {{ $value | humanizeDuration }}.
      - alert: OperatorWebhookCertificateExpired
        expr: min by (job) (informer_webhook_certificate_expiration_timestamp_seconds{job="JOB"}) < time()
        labels: {severity: critical}
        annotations:
          summary: The certificate of the webhook server has expired, so the API server cannot connect to it.
      # A refused object has the code 200.
      - alert: OperatorWebhookErrors
        expr: >-
          sum by (job, webhook) (rate(controller_runtime_webhook_requests_total{job="JOB", code=~"5.."}[10m]))
          / sum by (job, webhook) (rate(controller_runtime_webhook_requests_total{job="JOB"}[10m])) > 0.1
        # Longer than the window, so that one failure of an otherwise idle server does not fire it.
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Over a tenth of the requests to {{ $labels.webhook }} of the webhook server fail.
