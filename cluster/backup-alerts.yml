# Alerts on `logd backup create --every`. List this file under `rule_files` in prometheus.yml.
groups:
  - name: logd-backups
    interval: 60s
    rules:
      - alert: LogdBackupIsOld
        # It looks back a week, so that it also fires when the command has ended.
        expr: >-
          time() - max by (job, target) (max_over_time(logd_backup_newest_timestamp_seconds[7d]))
          > 2 * min by (job, target) (last_over_time(logd_backup_interval_seconds[7d])) + 300
        for: 5m
        labels:
          severity: critical
        annotations:
          runbook: docs/operating/runbook.md#the-newest-backup-is-old
          summary: "{{ $labels.target }} has no recent backup. The command's log says why."
      - alert: LogdBackupIsDown
        # A command that ends at each start has never exported an age.
        expr: up{job=~"backup-logd.*"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          runbook: docs/operating/runbook.md#the-newest-backup-is-old
          summary: "The backup at {{ $labels.instance }} does not answer. Its log says why."
      - alert: LogdBackupIsIncomplete
        expr: max by (job, target) (logd_backup_unavailable_partitions) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          runbook: docs/operating/runbook.md#the-newest-backup-is-old
          summary: "The backups in {{ $labels.target }} lack partitions that are unavailable."
      - alert: LogdClusterLostSavedRecords
        # It fires for a day, also if the command ends meanwhile.
        expr: >-
          time() - max by (job, target) (max_over_time(logd_backup_loss_timestamp_seconds[1d]) > 0)
          < 86400
        labels:
          severity: critical
        annotations:
          runbook: docs/operating/runbook.md#the-cluster-has-lost-saved-records
          summary: "The cluster has lost records. Restore them from {{ $labels.target }}."
