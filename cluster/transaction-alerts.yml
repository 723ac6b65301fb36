# Alerts on logd's transactions. List this file under `rule_files` in prometheus.yml.
groups:
  - name: logd-transactions
    interval: 60s
    rules:
      - alert: LogdTransactionHoldsReadersBack
        # Twice the default timeout. Raise it where transactions are meant to take longer.
        expr: max(logd_transaction_oldest_open_seconds) > 120
        labels:
          severity: warning
        annotations:
          runbook: docs/operating/runbook.md#consumers-or-workers-fall-behind
          summary: "Readers wait for a transaction. `logd cluster health` names it, and the remedy."
