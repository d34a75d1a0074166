# Alerts wait for at least a minute: a switchover or a restart meets some of these conditions for a moment.
#
# If a target has a label such as "type", Prometheus renames the metric's own label to "exported_type". So the rules
# read each label under both names.
groups:
  - name: shiplog
    rules:
      - alert: ShiplogNoPrimary
        expr: group by (job) (up{job=~"shiplog.*"}) unless on (job) shiplog_primary == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.job }} has no primary, so writes fail. Run shiplog status. If the primary is gone for good, run shiplog promote.'

      - alert: ShiplogTwoPrimaries
        expr: sum by (job) (shiplog_primary) > 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.job }} has more than one primary. The older one steps down once they can connect.'

      - alert: ShiplogFailoverImpossible
        expr: (shiplog_failover_obstacle{exported_kind!~"paused|"} or shiplog_failover_obstacle{exported_kind="", kind!="paused"}) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} reports that no replica could take over ({{ or $labels.exported_kind $labels.kind }}). Run shiplog status.'

      - alert: ShiplogFailoverPaused
        expr: >
          group by (job) (
            (shiplog_failover_obstacle{exported_kind="paused"} or shiplog_failover_obstacle{exported_kind="", kind="paused"}) == 1
          )
        for: 60m
        labels: { severity: warning }
        annotations:
          summary: 'Automatic failover of {{ $labels.job }} has been paused for an hour. Run shiplog failover resume.'

      - alert: ShiplogNodeDown
        expr: up{job=~"shiplog.*"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} gives no metrics.'

      - alert: ShiplogReplicaGone
        expr: shiplog_follower_connected == 0 and on (job, instance) shiplog_primary == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ or $labels.exported_follower $labels.follower }} is not connected. If it is gone for good, run shiplog forget.'

      - alert: ShiplogReplicaBehind
        expr: shiplog_upstream_lag_seconds > 5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is more than 5 s behind.'

      - alert: ShiplogOutOfStep
        expr: shiplog_in_step == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is out of step, so its reads may be old.'

      # A single import skews the trend for an hour. So the alert also requires that the disk is still filling: either right
      # now, or in bursts both during the last half hour and before it.
      - alert: ShiplogDiskFillingUp
        expr: >
          predict_linear(shiplog_disk_free_bytes[1h], 6 * 3600) < 64 * 2^20
          and (
            predict_linear(shiplog_disk_free_bytes[5m], 6 * 3600) < 64 * 2^20
            or (
              predict_linear(shiplog_disk_free_bytes[30m], 6 * 3600) < 64 * 2^20
              and predict_linear(shiplog_disk_free_bytes[1h] offset 30m, 6 * 3600) < 64 * 2^20
            )
          )
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} will be full within six hours.'

      - alert: ShiplogTableDamaged
        expr: shiplog_table_sound == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The table of {{ $labels.instance }} is damaged. Run shiplog status.'

      # The counter restarts with the process, and a node may repair its table before the first scrape. `increase`
      # misses such a repair, so the second part reads the counter of a young process.
      - alert: ShiplogTableRepaired
        expr: >-
          increase(shiplog_table_repairs_total[1d]) > 0
          or (shiplog_table_repairs_total > 0 and shiplog_uptime_seconds < 86400)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has repaired its table within the last day. Check its disk and its memory.'

      # Raise the threshold if archiveIntervalMs is more than a few minutes.
      - alert: ShiplogArchiveBehind
        expr: shiplog_archive_age_seconds > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'The archive of {{ $labels.job }} is more than 5 minutes behind. Run shiplog status.'

      # The archive's age misses two faults: a failing clean-up, and a store that is down while clients write nothing.
      - alert: ShiplogArchiveFailing
        expr: shiplog_archive_failing == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} gets errors from its archive. Run shiplog status.'

      # A gap stays until it is older than archiveRetention, so this alert reports only those of the last hour.
      - alert: ShiplogArchiveGap
        expr: >
          max by (job) (shiplog_archive_gaps > 0)
          unless max by (job) (shiplog_archive_gaps) <= max by (job) (shiplog_archive_gaps offset 1h)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'The archive of {{ $labels.job }} has a new gap. Run shiplog archive list.'

      - alert: ShiplogArchiveStopped
        expr: >
          (shiplog_primary == 1 unless on (job, instance) shiplog_archive_age_seconds)
          and on (job) count_over_time(shiplog_archive_age_seconds[1d])
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The primary {{ $labels.instance }} has no archive, but its cluster had one. Set archive on every node.'

      # The node's check applies certificateMargin. The 30 days are for releases without that check.
      - alert: ShiplogCertificateEnding
        expr: >
          group without (check, verdict, exported_check, exported_verdict) (
            (shiplog_check{exported_check="certificates"} or shiplog_check{exported_check="", check="certificates"}) == 1
            and (shiplog_check{exported_verdict="failed"} or shiplog_check{exported_verdict="", verdict="failed"})
            or (
              shiplog_certificate_expiry_timestamp_seconds - time() < 30 * 86400
              unless on (job, instance) (shiplog_check{exported_check="certificates"} or shiplog_check{exported_check="", check="certificates"})
            )
          )
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'A certificate of {{ $labels.instance }} ends soon. Run shiplog status.'

      - alert: ShiplogSalvageWaiting
        expr: shiplog_salvage_files > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'A failover left writes behind on {{ $labels.instance }}. Run shiplog salvage show there.'

      # This alert leaves out the checks that have alerts of their own.
      - alert: ShiplogCheckFailed
        expr: >
          (shiplog_check{exported_verdict="failed"} or shiplog_check{exported_verdict="", verdict="failed"}) == 1
          unless shiplog_check{exported_check=~"failover|arbiter|table|salvage|versions|certificates"}
          unless shiplog_check{exported_check="", check=~"failover|arbiter|table|salvage|versions|certificates"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The check {{ or $labels.exported_check $labels.check }} fails on {{ $labels.instance }}. Run shiplog status.'

      - alert: ShiplogCheckPending
        expr: (shiplog_check{exported_verdict="unknown"} or shiplog_check{exported_verdict="", verdict="unknown"}) == 1
        for: 60m
        labels: { severity: warning }
        annotations:
          summary: 'The check {{ or $labels.exported_check $labels.check }} has had no verdict on {{ $labels.instance }} for an hour. Run shiplog status.'

      - alert: ShiplogQuotaNearlyUsed
        expr: max by (job, token, exported_token) (shiplog_quota_used_bytes / shiplog_quota_bytes) >= 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The token {{ or $labels.exported_token $labels.token }} uses {{ $value | humanizePercentage }} of its quota. Run shiplog du.'

      # A full cache is normal, so this alert fires only if a cache stays far above its bound.
      - alert: ShiplogBoundExceeded
        expr: max by (job, prefix, exported_prefix) (shiplog_eviction_used_bytes / shiplog_eviction_bound_bytes) >= 1.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The keys under {{ or $labels.exported_prefix $labels.prefix }} take {{ $value | humanizePercentage }} of their bound. Run shiplog status.'

      - alert: ShiplogMixedVersions
        expr: >
          group by (job) (
            (shiplog_check{exported_check="versions"} or shiplog_check{exported_check="", check="versions"}) == 1
            and (shiplog_check{exported_verdict="failed"} or shiplog_check{exported_verdict="", verdict="failed"})
          )
        for: 60m
        labels: { severity: warning }
        annotations:
          summary: 'The nodes of {{ $labels.job }} have run different releases for an hour. Finish the upgrade.'

      - alert: ShiplogGatewayDown
        expr: up{job=~"redis-gateway.*"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The gateway {{ $labels.instance }} does not answer.'

      - alert: ShiplogGatewayOutage
        expr: shiplog_gateway_available == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'No node serves the {{ or $labels.exported_kind $labels.kind }} of the gateway {{ $labels.instance }}. Read its log.'

      # The nodes' options queueKeys and queueStuckMs say which keys are queues, and when they are stuck.
      - alert: ShiplogQueueStuck
        expr: |
          (
            shiplog_job_queue_stalled_seconds{exported_type!~"stream|"}
            or shiplog_job_queue_stalled_seconds{exported_type="", type!="stream"}
          )
          > ignoring (queue, type, exported_queue, exported_type) group_left shiplog_job_queue_stuck_after_seconds
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'Jobs wait in the queue {{ or $labels.exported_queue $labels.queue }}, and no worker takes them. Run shiplog status.'

      - alert: ShiplogGroupStuck
        expr: |
          shiplog_job_queue_group_stalled_seconds
          > ignoring (queue, group, exported_queue, exported_group) group_left shiplog_job_queue_stuck_after_seconds
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'No consumer reads for the group {{ or $labels.exported_group $labels.group }} of the stream {{ or $labels.exported_queue $labels.queue }}. Run shiplog status.'

      - alert: ShiplogGatewayCollectionLarge
        expr: increase(shiplog_gateway_large_collection_writes_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: 'A collection has passed half of its limit. The log of the gateway {{ $labels.instance }} names its folder.'

      - alert: ShiplogGatewayCollectionFull
        expr: increase(shiplog_gateway_refused_collection_writes_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: 'A full collection refuses writes. The log of the gateway {{ $labels.instance }} names its folder.'
