# Example alerts for Millstream. They expect a scrape job named `millstream` for one cluster, with every node as a target.
# Adjust the thresholds and durations to your traffic. docs/reference/metrics.md describes the metrics.
groups:
  - name: millstream-nodes
    rules:
      - alert: MillstreamNodeDown
        expr: up{job="millstream"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: Run `millstream cluster health`.
      - alert: MillstreamQuorumUnavailable
        expr: millstream_quorum_waiting == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no working controller quorum"
          description: Its /health/ready and its log say what it waits for.
      - alert: MillstreamPartitionsOffline
        expr: max by (job) (millstream_replication_offline_partitions) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions have no leader"
          description: Run `millstream cluster health`.
      - alert: MillstreamTooFewInSyncReplicas
        expr: sum by (job) (millstream_replication_under_min_isr_partitions) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions reject writes with acks=all"
          description: Run `millstream cluster health`.
      - alert: MillstreamPartitionsUnderReplicated
        expr: sum by (job) (millstream_replication_under_replicated_partitions) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} partitions have a replica out of sync"
          description: Run `millstream cluster health`.
      - alert: MillstreamDiskUnusable
        expr: millstream_log_directories_offline + millstream_log_directories_full > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A log directory of {{ $labels.instance }} has failed or is full"
          description: See docs/operations/disks.md.
      - alert: MillstreamCorruptRecords
        expr: millstream_log_damaged_partitions > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions on {{ $labels.instance }} have corrupt records"
          description: See docs/operations/disks.md.

  # Certificates that last only days need shorter times.
  - name: millstream-certificates
    rules:
      - alert: MillstreamCertificateExpires
        expr: min by (job, instance) (millstream_certificate_expiry_timestamp_seconds) - time() < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A certificate of {{ $labels.instance }} has less than 14 days left"
          description: Replace its key store. The node loads it without a restart.
      - alert: MillstreamCertificateAuthorityExpires
        expr: min by (job, instance) (millstream_certificate_authority_expiry_timestamp_seconds) - time() < 90 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The certificate authority of {{ $labels.instance }} has less than 90 days left"
          description: Renew it, and give its certificate to all nodes and clients.
      - alert: MillstreamCertificateNotLoaded
        expr: max by (job, instance) (millstream_certificate_reload_failed) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot use its new key store or trust store"
          description: The server log says why. Correct the store before the node restarts.

  # These fit the default millstream.backup.interval.ms. A cluster without an archive raises neither.
  - name: millstream-backups
    rules:
      - alert: MillstreamBackupOverdue
        expr: max by (job) (millstream_backup_age_seconds) > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The last complete backup point is {{ $value | humanizeDuration }} old"
          description: "`millstream cluster health` names the cause."
      - alert: MillstreamBackupMissing
        expr: max by (job) (millstream_backup_age_seconds) < 0
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: The archive has no complete backup point, or cannot be read
          description: "`millstream cluster health` names the cause."

  - name: millstream-clients
    rules:
      - alert: MillstreamProduceErrors
        expr: sum by (job, error) (rate(millstream_kafka_errors_total{api="Produce"}[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Produce requests fail with {{ $labels.error }}"
          description: The server log names the client in the lines "request refused".
      - alert: MillstreamHttpErrors
        expr: sum by (job, route) (rate(millstream_http_requests_total{status=~"5.."}[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "HTTP requests to {{ $labels.route }} fail"
          description: The server log gives the cause in the lines "HTTP request failed".
      - alert: MillstreamGroupLag
        expr: max by (job, group, topic) (millstream_cluster_group_lag_min_records) > 10000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} is at least {{ $value }} records behind in {{ $labels.topic }}"
          description: Run `millstream group describe`.
      - alert: MillstreamGroupLagUnknown
        expr: >-
          max by (job, group, topic) (millstream_cluster_group_lag_records) > 10000
          unless max by (job, group, topic) (millstream_cluster_group_lag_min_records) > 10000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The lag of group {{ $labels.group }} in {{ $labels.topic }} is unknown and may be large"
          description: A partition is offline, or its committed offset is missing or beyond its end. Run `millstream group describe`.
      - alert: MillstreamGroupsUnknown
        expr: max by (job) (millstream_cluster_groups_complete) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A group coordinator does not answer, so the lag of some groups is missing
          description: Run `millstream cluster health`.
      - alert: MillstreamGroupMissedRecords
        expr: max by (job) (millstream_cluster_groups_with_missed_records) > 0
        labels: { severity: warning }
        annotations:
          summary: Records were deleted before a consumer group read them
          description: The overview in the web UI names the group. Raise the topic's retention, or keep the group's lag lower.
      - alert: MillstreamLongTransaction
        expr: max by (job) (millstream_cluster_transaction_age_max_seconds) > 300
        labels: { severity: warning }
        annotations:
          summary: "A transaction has held back read_committed consumers for {{ $value | humanizeDuration }}"
          description: "`millstream cluster health` names the partitions and the producer."
      - alert: MillstreamHangingTransaction
        expr: max by (job) (millstream_cluster_transaction_hanging_partitions) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "A transaction that no coordinator knows blocks {{ $value }} partitions"
          description: "`millstream cluster health` names its offset. Abort it with `millstream transaction abort`."

  - name: millstream-processors
    rules:
      - alert: MillstreamLateRecords
        expr: max by (job, processor) (millstream_cluster_processor_fault{code="late_records"}) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Processor {{ $labels.processor }} drops many records because they are late"
          description: "`millstream wasm status {{ $labels.processor }}` gives the remedy."
      - alert: MillstreamProcessorFault
        expr: max by (job, processor, code) (millstream_cluster_processor_fault{code!="late_records"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Processor {{ $labels.processor }} has the fault {{ $labels.code }}"
          description: "`millstream wasm status {{ $labels.processor }}` gives the remedy."
      - alert: MillstreamProcessorLag
        expr: sum by (job, processor) (millstream_processor_lag_records) > 100000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Processor {{ $labels.processor }} is {{ $value }} records behind"
          description: "Run `millstream wasm status {{ $labels.processor }}`."
