# Run with `promtool test rules`. Each scenario compares the complete set of firing alerts, so it also
# fails on false alarms.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: healthy cluster
    interval: 1m
    input_series:
      - &leader {series: 'alluvium_controller_is_leader{instance="c1"}', values: 1x60}
      - {series: 'alluvium_controller_is_leader{instance="c2"}', values: 0x60}
      - {series: 'alluvium_controller_instance_silent_seconds{id="s1"}', values: 1x60}
      - {series: 'alluvium_component_healthy{instance="s1",role="server",component="stream orders"}', values: 1x30 0 0 1x30}
      - {series: 'alluvium_controller_recovery_point_timestamp_seconds{instance="c1"}', values: 0+60x60}
      # Damage that the leader repairs at once.
      - {series: 'alluvium_controller_archive_faults{instance="c1"}', values: 0x32 1 0x30}
      # A server that restarts, and a disk with a few slow syncs.
      - {series: 'alluvium_controller_segments_under_replicated{instance="c1"}', values: 0x28 9x6 0x30}
      - {series: 'alluvium_disk_sync_seconds_bucket{instance="s1",le="0.256"}', values: 0+57x60}
      - {series: 'alluvium_disk_sync_seconds_bucket{instance="s1",le="2.048"}', values: 0+60x60}
      - {series: 'alluvium_disk_sync_seconds_bucket{instance="s1",le="+Inf"}', values: 0+60x60}
      # A consumer that keeps up with a topic whose retention is short.
      - {series: 'alluvium_server_consumer_loss_horizon_seconds{table="short"}', values: 1800x60}
      - {series: 'alluvium_server_consumer_lag_seconds{table="short"}', values: 0x60}
      # A backfill that is catching up, from a topic with unlimited retention.
      - {series: 'alluvium_server_consumer_loss_horizon_seconds{table="backfill"}', values: -1x60}
      - {series: 'alluvium_server_consumer_lag_seconds{table="backfill"}', values: 90000-1000x60}
      # Another Go program that the same Prometheus server scrapes.
      - {series: 'go_memstats_heap_inuse_bytes{instance="other"}', values: 99x60}
      - {series: 'go_gc_gomemlimit_bytes{instance="other"}', values: 100x60}
      - {series: 'alluvium_certificate_expiry_timestamp_seconds{of="role"}', values: 9000000x60}
    promql_expr_test:
      - {expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 33m, exp_samples: []}

  - name: ingestion problems
    interval: 1m
    input_series:
      - *leader
      - {series: 'alluvium_component_healthy{instance="s1",role="server",component="stream orders"}', values: 0x60}
      - {series: 'alluvium_component_healthy{instance="s1",role="server",component="table trades partition 3"}', values: 0x60}
      - {series: 'alluvium_server_consumer_lag_seconds{table="paused"}', values: 0+60x60}
      - {series: 'alluvium_server_consumer_loss_horizon_seconds{table="paused"}', values: 4000-60x60}
      - {series: 'alluvium_records_rejected_total{table="orders"}', values: 0+5x60}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="AlluviumStreamUnavailable"}', value: 2}
          - {labels: '{alertname="AlluviumConsumerLagGrowing"}', value: 1}
          - {labels: '{alertname="AlluviumUnreadRecordsExpiring"}', value: 1}
          - {labels: '{alertname="AlluviumRecordsRejected"}', value: 1}

  - name: storage problems
    interval: 1m
    input_series:
      - *leader
      - {series: 'alluvium_component_healthy{instance="s1",role="server",component="deep store"}', values: 0x60}
      - {series: 'alluvium_controller_recovery_point_timestamp_seconds{instance="c1"}', values: 60x60}
      - {series: 'alluvium_controller_archive_faults{instance="c1"}', values: 2x60}
      - {series: 'alluvium_component_healthy{instance="s2",role="server",component="disk"}', values: 0x60}
      - {series: 'alluvium_controller_segments_under_replicated{instance="c1"}', values: 9x60}
      - {series: 'alluvium_disk_sync_seconds_bucket{instance="s1",le="0.256"}', values: 0+30x60}
      - {series: 'alluvium_disk_sync_seconds_bucket{instance="s1",le="2.048"}', values: 0+60x60}
      - {series: 'alluvium_disk_sync_seconds_bucket{instance="s1",le="+Inf"}', values: 0+60x60}
      - {series: 'alluvium_server_uploads_pending{instance="s1"}', values: 20x60}
      - {series: 'alluvium_server_segments_quarantined_total{instance="s1"}', values: 0x20 1x40}
      - {series: 'alluvium_controller_subtasks_total{task="merge",result="failed"}', values: 0+1x60}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="AlluviumSegmentStorageFailing"}', value: 1}
          - {labels: '{alertname="AlluviumDiskUnwritable"}', value: 1}
          - {labels: '{alertname="AlluviumDiskSlow"}', value: 1}
          - {labels: '{alertname="AlluviumSegmentsUnderReplicated"}', value: 1}
          - {labels: '{alertname="AlluviumUploadsPending"}', value: 1}
          - {labels: '{alertname="AlluviumRecoveryPointOld"}', value: 1}
          - {labels: '{alertname="AlluviumArchiveDamaged"}', value: 1}
          - {labels: '{alertname="AlluviumSegmentQuarantined"}', value: 1}
          - {labels: '{alertname="AlluviumTasksFailing"}', value: 1}

  - name: process problems
    interval: 1m
    input_series:
      - {series: 'alluvium_controller_is_leader{instance="c1"}', values: 0x60}
      - {series: 'alluvium_controller_instance_silent_seconds{id="s2"}', values: 0+60x60}
      - {series: 'alluvium_component_healthy{instance="s1",role="server",component="readiness"}', values: 1x60}
      - {series: 'go_memstats_heap_inuse_bytes{instance="s1"}', values: 95x60}
      - {series: 'go_gc_gomemlimit_bytes{instance="s1"}', values: 100x60}
      - {series: 'alluvium_certificate_expiry_timestamp_seconds{of="role"}', values: 86400x60}
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="AlluviumNoLeader"}', value: 1}
          - {labels: '{alertname="AlluviumInstanceDown"}', value: 1}
          - {labels: '{alertname="AlluviumMemoryNearLimit"}', value: 1}
          - {labels: '{alertname="AlluviumCertificateExpiring"}', value: 1}
