# promtool test rules alerts.test.yml
# Each alert is silent about a short disturbance, and fires when the state lasts.
rule_files:
  - alerts.yml

tests:
  - interval: 1m
    input_series:
      - { series: 'up{job="shiplog", instance="a"}', values: 1 1 1 1 1 0x5 }
      - { series: 'shiplog_primary{job="shiplog", instance="a"}', values: 1 1 0 1 1 stale }
    alert_rule_test:
      - { alertname: ShiplogNoPrimary, eval_time: 2m }
      - alertname: ShiplogNoPrimary
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: shiplog, severity: critical }
            exp_annotations: { summary: 'shiplog has no primary, so writes fail. Run shiplog status. If the primary is gone for good, run shiplog promote.' }

  - interval: 1m
    input_series:
      - { series: 'shiplog_primary{job="shiplog", instance="a"}', values: 1x10 }
      - { series: 'shiplog_primary{job="shiplog", instance="b"}', values: 0 0 1 0 0 1x5 }
    alert_rule_test:
      - { alertname: ShiplogTwoPrimaries, eval_time: 2m }
      - alertname: ShiplogTwoPrimaries
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: shiplog, severity: critical }
            exp_annotations: { summary: 'shiplog has more than one primary. The older one steps down once they can connect.' }

  - interval: 1m
    input_series:
      - { series: 'shiplog_failover_obstacle{job="shiplog", instance="a", kind="arbiter-down"}', values: _ _ 1 stale _ 1x5 }
      - { series: 'shiplog_failover_obstacle{job="shiplog", instance="a", kind="paused"}', values: 1x70 }
      - { series: 'shiplog_failover_obstacle{job="shiplog", instance="b", kind="paused"}', values: 1x70 }
    alert_rule_test:
      - { alertname: ShiplogFailoverImpossible, eval_time: 2m }
      - { alertname: ShiplogFailoverImpossible, eval_time: 4m }
      - alertname: ShiplogFailoverImpossible
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: shiplog, instance: a, kind: arbiter-down, severity: warning }
            exp_annotations: { summary: 'a reports that no replica could take over (arbiter-down). Run shiplog status.' }
      - { alertname: ShiplogFailoverPaused, eval_time: 50m }
      - alertname: ShiplogFailoverPaused
        eval_time: 65m
        exp_alerts:
          - exp_labels: { job: shiplog, severity: warning }
            exp_annotations: { summary: 'Automatic failover of shiplog has been paused for an hour. Run shiplog failover resume.' }

  - interval: 1m
    input_series:
      - { series: 'up{job="shiplog", instance="a"}', values: 1 1 0 1 1 0x5 }
    alert_rule_test:
      - { alertname: ShiplogNodeDown, eval_time: 2m }
      - alertname: ShiplogNodeDown
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: shiplog, instance: a, severity: warning }
            exp_annotations: { summary: 'a gives no metrics.' }

  - interval: 1m
    input_series:
      - { series: 'shiplog_primary{job="shiplog", instance="a"}', values: 1x10 }
      - { series: 'shiplog_follower_connected{job="shiplog", instance="a", follower="b"}', values: 1 1 0 1 1 0x5 }
      - { series: 'shiplog_primary{job="shiplog", instance="b"}', values: 0x10 }
      - { series: 'shiplog_follower_connected{job="shiplog", instance="b", follower="a"}', values: 0x10 }
    alert_rule_test:
      - { alertname: ShiplogReplicaGone, eval_time: 2m }
      - alertname: ShiplogReplicaGone
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: shiplog, instance: a, follower: b, severity: warning }
            exp_annotations: { summary: 'b is not connected. If it is gone for good, run shiplog forget.' }

  - interval: 1m
    input_series:
      - { series: 'shiplog_upstream_lag_seconds{job="shiplog", instance="a"}', values: 0 4 9 0 0 9x5 }
    alert_rule_test:
      - { alertname: ShiplogReplicaBehind, eval_time: 2m }
      - alertname: ShiplogReplicaBehind
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: shiplog, instance: a, severity: warning }
            exp_annotations: { summary: 'a is more than 5 s behind.' }

  - interval: 1m
    input_series:
      - { series: 'shiplog_in_step{job="shiplog", instance="a"}', values: 1 1 0 1 1 0x5 }
    alert_rule_test:
      - { alertname: ShiplogOutOfStep, eval_time: 2m }
      - alertname: ShiplogOutOfStep
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: shiplog, instance: a, severity: warning }
            exp_annotations: { summary: 'a is out of step, so its reads may be old.' }

  - interval: 1m
    input_series:
      - { series: 'shiplog_disk_free_bytes{job="shiplog", instance="a"}', values: 10000000000-50000000x30 }
      - { series: 'shiplog_disk_free_bytes{job="shiplog", instance="b"}', values: 10000000000-1000000x30 }
    alert_rule_test:
      - { alertname: ShiplogDiskFillingUp, eval_time: 2m }
      - alertname: ShiplogDiskFillingUp
        eval_time: 20m
        exp_alerts:
          - exp_labels: { job: shiplog, instance: a, severity: warning }
            exp_annotations: { summary: 'The disk of a will be full within six hours.' }

  # Node a takes one import. Node b takes one every 20 minutes, and will be full.
  - interval: 1m
    input_series:
      - { series: 'shiplog_disk_free_bytes{job="shiplog", instance="a"}', values: 30e9x59 30e9-8e8x10 22e9x70 }
      - { series: 'shiplog_disk_free_bytes{job="shiplog", instance="b"}', values: 30e9x19 27e9x19 24e9x19 21e9x19 18e9x19 15e9x19 }
    alert_rule_test:
      - alertname: ShiplogDiskFillingUp
        eval_time: 90m
        exp_alerts: &filling
          - exp_labels: { job: shiplog, instance: b, severity: warning }
            exp_annotations: { summary: 'The disk of b will be full within six hours.' }
      - { alertname: ShiplogDiskFillingUp, eval_time: 99m, exp_alerts: *filling }
      - { alertname: ShiplogDiskFillingUp, eval_time: 110m, exp_alerts: *filling }

  - interval: 1m
    input_series:
      - { series: 'shiplog_table_sound{job="shiplog", instance="a"}', values: 1x4 0x5 }
    alert_rule_test:
      - { alertname: ShiplogTableDamaged, eval_time: 2m }
      - alertname: ShiplogTableDamaged
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: shiplog, instance: a, severity: critical }
            exp_annotations: { summary: 'The table of a is damaged. Run shiplog status.' }

  # a repairs its table, and later restarts. b repairs it after a restart, before the first scrape. c only restarts,
  # long after its last repair.
  - interval: 1m
    input_series:
      - { series: 'shiplog_table_repairs_total{job="shiplog", instance="a"}', values: 0x4 1x4 0x60 }
      - { series: 'shiplog_uptime_seconds{job="shiplog", instance="a"}', values: 90000+60x9 30+60x60 }
      - { series: 'shiplog_table_repairs_total{job="shiplog", instance="b"}', values: 1x70 }
      - { series: 'shiplog_uptime_seconds{job="shiplog", instance="b"}', values: 90000+60x4 30+60x65 }
      - { series: 'shiplog_table_repairs_total{job="shiplog", instance="c"}', values: 3x4 0x65 }
      - { series: 'shiplog_uptime_seconds{job="shiplog", instance="c"}', values: 90000+60x4 30+60x65 }
    alert_rule_test:
      - { alertname: ShiplogTableRepaired, eval_time: 4m }
      - alertname: ShiplogTableRepaired
        eval_time: 8m
        exp_alerts: &repaired
          - exp_labels: { job: shiplog, instance: a, severity: warning }
            exp_annotations: { summary: 'a has repaired its table within the last day. Check its disk and its memory.' }
          - exp_labels: { job: shiplog, instance: b, severity: warning }
            exp_annotations: { summary: 'b has repaired its table within the last day. Check its disk and its memory.' }
      - { alertname: ShiplogTableRepaired, eval_time: 70m, exp_alerts: *repaired }

  - interval: 1m
    input_series:
      - { series: 'shiplog_certificate_expiry_timestamp_seconds{job="shiplog", instance="a"}', values: 2592300x10 }
      - { series: 'shiplog_certificate_expiry_timestamp_seconds{job="shiplog", instance="b"}', values: 86400x20 }
      - { series: 'shiplog_check{job="shiplog", instance="b", check="certificates", verdict="ok"}', values: 1x9 stale }
      - { series: 'shiplog_check{job="shiplog", instance="b", check="certificates", verdict="failed"}', values: _x10 1x10 }
    alert_rule_test:
      - { alertname: ShiplogCertificateEnding, eval_time: 2m }
      - alertname: ShiplogCertificateEnding
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: shiplog, instance: a, severity: warning }
            exp_annotations: { summary: 'A certificate of a ends soon. Run shiplog status.' }
      - alertname: ShiplogCertificateEnding
        eval_time: 20m
        exp_alerts:
          - exp_labels: { job: shiplog, instance: b, severity: warning }
            exp_annotations: { summary: 'A certificate of b ends soon. Run shiplog status.' }
      - { alertname: ShiplogCheckFailed, eval_time: 20m }

  - interval: 1m
    input_series:
      - { series: 'shiplog_salvage_files{job="shiplog", instance="a"}', values: 0x4 1x5 }
    alert_rule_test:
      - { alertname: ShiplogSalvageWaiting, eval_time: 2m }
      - alertname: ShiplogSalvageWaiting
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: shiplog, instance: a, severity: warning }
            exp_annotations: { summary: 'A failover left writes behind on a. Run shiplog salvage show there.' }

  - interval: 1m
    input_series:
      - { series: 'shiplog_archive_age_seconds{job="shiplog", instance="a"}', values: 0 10 310 0 250+60x6 }
      - { series: 'shiplog_archive_failing{job="shiplog", instance="a"}', values: 0 1 1 0 1x20 }
    alert_rule_test:
      - { alertname: ShiplogArchiveBehind, eval_time: 2m }
      - alertname: ShiplogArchiveBehind
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: shiplog, instance: a, severity: warning }
            exp_annotations: { summary: 'The archive of shiplog is more than 5 minutes behind. Run shiplog status.' }
      - { alertname: ShiplogArchiveFailing, eval_time: 17m }
      - alertname: ShiplogArchiveFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels: { job: shiplog, instance: a, severity: warning }
            exp_annotations: { summary: 'a gets errors from its archive. Run shiplog status.' }

  # A gap appears after 5 minutes. The primary changes after 80, and a second gap appears after 100.
  - interval: 1m
    input_series:
      - { series: 'shiplog_archive_gaps{job="shiplog", instance="a"}', values: 0x4 1x74 stale }
      - { series: 'shiplog_archive_gaps{job="shiplog", instance="b"}', values: _x80 1x19 2x10 }
    alert_rule_test:
      - { alertname: ShiplogArchiveGap, eval_time: 4m }
      - alertname: ShiplogArchiveGap
        eval_time: 8m
        exp_alerts: &gap
          - exp_labels: { job: shiplog, severity: warning }
            exp_annotations: { summary: 'The archive of shiplog has a new gap. Run shiplog archive list.' }
      - { alertname: ShiplogArchiveGap, eval_time: 70m }
      - { alertname: ShiplogArchiveGap, eval_time: 90m }
      - { alertname: ShiplogArchiveGap, eval_time: 105m, exp_alerts: *gap }

  # Node b takes over without an archive. The cluster of node c never had an archive.
  - interval: 1m
    input_series:
      - { series: 'shiplog_primary{job="shiplog", instance="a"}', values: 1x9 0x10 }
      - { series: 'shiplog_archive_age_seconds{job="shiplog", instance="a"}', values: 0x9 stale }
      - { series: 'shiplog_primary{job="shiplog", instance="b"}', values: 0x9 1x10 }
      - { series: 'shiplog_primary{job="shiplog-cache", instance="c"}', values: 1x20 }
    alert_rule_test:
      - { alertname: ShiplogArchiveStopped, eval_time: 12m }
      - alertname: ShiplogArchiveStopped
        eval_time: 18m
        exp_alerts:
          - exp_labels: { job: shiplog, instance: b, severity: warning }
            exp_annotations: { summary: 'The primary b has no archive, but its cluster had one. Set archive on every node.' }

  - interval: 1m
    input_series:
      - { series: 'shiplog_check{job="shiplog", instance="a", check="disk-space", verdict="failed"}', values: 1 1 stale _ 1x10 }
      - { series: 'shiplog_check{job="shiplog", instance="a", check="disk-speed", verdict="ok"}', values: 1x70 }
      - { series: 'shiplog_check{job="shiplog", instance="a", check="failover", verdict="failed"}', values: 1x70 }
      - { series: 'shiplog_check{job="shiplog", instance="a", check="versions", verdict="failed"}', values: 1x70 }
      - { series: 'shiplog_check{job="shiplog", instance="b", check="arbiter", verdict="unknown"}', values: 1x70 }
    alert_rule_test:
      - { alertname: ShiplogCheckFailed, eval_time: 7m }
      - alertname: ShiplogCheckFailed
        eval_time: 10m
        exp_alerts:
          - exp_labels: { job: shiplog, instance: a, check: disk-space, verdict: failed, severity: warning }
            exp_annotations: { summary: 'The check disk-space fails on a. Run shiplog status.' }
      - { alertname: ShiplogCheckPending, eval_time: 50m }
      - alertname: ShiplogCheckPending
        eval_time: 65m
        exp_alerts:
          - exp_labels: { job: shiplog, instance: b, check: arbiter, verdict: unknown, severity: warning }
            exp_annotations: { summary: 'The check arbiter has had no verdict on b for an hour. Run shiplog status.' }
      - { alertname: ShiplogMixedVersions, eval_time: 50m }
      - alertname: ShiplogMixedVersions
        eval_time: 65m
        exp_alerts:
          - exp_labels: { job: shiplog, severity: warning }
            exp_annotations: { summary: 'The nodes of shiplog have run different releases for an hour. Finish the upgrade.' }

  - interval: 1m
    input_series:
      - { series: 'shiplog_quota_bytes{job="shiplog", instance="a", token="crawler"}', values: 100x20 }
      - { series: 'shiplog_quota_used_bytes{job="shiplog", instance="a", token="crawler"}', values: 79x9 90x10 }
    alert_rule_test:
      - { alertname: ShiplogQuotaNearlyUsed, eval_time: 9m }
      - alertname: ShiplogQuotaNearlyUsed
        eval_time: 16m
        exp_alerts:
          - exp_labels: { job: shiplog, token: crawler, severity: warning }
            exp_annotations: { summary: 'The token crawler uses 90% of its quota. Run shiplog du.' }

  - interval: 1m
    input_series:
      - { series: 'shiplog_eviction_bound_bytes{job="shiplog", instance="a", prefix="cache/"}', values: 100x30 }
      - { series: 'shiplog_eviction_used_bytes{job="shiplog", instance="a", prefix="cache/"}', values: 110x14 200x15 }
    alert_rule_test:
      - { alertname: ShiplogBoundExceeded, eval_time: 14m }
      - alertname: ShiplogBoundExceeded
        eval_time: 26m
        exp_alerts:
          - exp_labels: { job: shiplog, prefix: cache/, severity: warning }
            exp_annotations: { summary: 'The keys under cache/ take 200% of their bound. Run shiplog status.' }

  - interval: 1m
    input_series:
      - { series: 'up{job="redis-gateway", instance="a"}', values: 1x4 0x5 }
      - { series: 'shiplog_gateway_available{job="redis-gateway", instance="b", kind="writes"}', values: 1x4 0x5 }
    alert_rule_test:
      - { alertname: ShiplogNoPrimary, eval_time: 8m }
      - { alertname: ShiplogGatewayOutage, eval_time: 4m }
      - alertname: ShiplogGatewayDown
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: redis-gateway, instance: a, severity: critical }
            exp_annotations: { summary: 'The gateway a does not answer.' }
      - alertname: ShiplogGatewayOutage
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: redis-gateway, instance: b, kind: writes, severity: critical }
            exp_annotations: { summary: 'No node serves the writes of the gateway b. Read its log.' }

  - interval: 1m
    input_series:
      - { series: 'shiplog_gateway_large_collection_writes_total{job="redis-gateway", instance="a"}', values: 0x4 1+1x10 }
      - { series: 'shiplog_gateway_refused_collection_writes_total{job="redis-gateway", instance="a"}', values: 0x9 1x5 }
    alert_rule_test:
      - { alertname: ShiplogGatewayCollectionLarge, eval_time: 4m }
      - { alertname: ShiplogGatewayCollectionFull, eval_time: 8m }
      - alertname: ShiplogGatewayCollectionLarge
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: redis-gateway, instance: a, severity: warning }
            exp_annotations: { summary: 'A collection has passed half of its limit. The log of the gateway a names its folder.' }
      - alertname: ShiplogGatewayCollectionFull
        eval_time: 12m
        exp_alerts:
          - exp_labels: { job: redis-gateway, instance: a, severity: critical }
            exp_annotations: { summary: 'A full collection refuses writes. The log of the gateway a names its folder.' }

  - name: a stuck queue and a stuck group, beside slow ones and a cluster with a higher threshold
    interval: 1m
    input_series:
      - { series: 'shiplog_job_queue_stuck_after_seconds{job="shiplog", instance="a"}', values: 300x9 }
      - { series: 'shiplog_job_queue_stuck_after_seconds{job="shiplog", instance="b"}', values: 3600x9 }
      - { series: 'shiplog_job_queue_stalled_seconds{job="shiplog", instance="b", queue="stuck", type="list"}', values: 1+60x9 }
      - { series: 'shiplog_job_queue_stalled_seconds{job="shiplog", instance="a", queue="stuck", type="list"}', values: 1+60x9 }
      - { series: 'shiplog_job_queue_stalled_seconds{job="shiplog", instance="a", queue="slow", type="list"}', values: 1+60x4 1+60x4 }
      - { series: 'shiplog_job_queue_stalled_seconds{job="shiplog", instance="a", queue="priorities", type="zset"}', values: 1+60x9 }
      - { series: 'shiplog_job_queue_stalled_seconds{job="shiplog", instance="a", queue="events", type="stream"}', values: 1+60x9 }
      - { series: 'shiplog_job_queue_group_stalled_seconds{job="shiplog", instance="a", queue="events", group="gone"}', values: 1+60x9 }
      - { series: 'shiplog_job_queue_group_stalled_seconds{job="shiplog", instance="a", queue="events", group="busy"}', values: 2x9 }
    alert_rule_test:
      - { alertname: ShiplogQueueStuck, eval_time: 5m }
      - alertname: ShiplogQueueStuck
        eval_time: 7m
        exp_alerts:
          - exp_labels: { job: shiplog, instance: a, queue: stuck, type: list, severity: warning }
            exp_annotations: { summary: 'Jobs wait in the queue stuck, and no worker takes them. Run shiplog status.' }
          - exp_labels: { job: shiplog, instance: a, queue: priorities, type: zset, severity: warning }
            exp_annotations: { summary: 'Jobs wait in the queue priorities, and no worker takes them. Run shiplog status.' }
      - alertname: ShiplogGroupStuck
        eval_time: 7m
        exp_alerts:
          - exp_labels: { job: shiplog, instance: a, queue: events, group: gone, severity: warning }
            exp_annotations: { summary: 'No consumer reads for the group gone of the stream events. Run shiplog status.' }
