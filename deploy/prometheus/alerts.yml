# docs/operations/monitoring.md explains how to respond to each alert. alerts_test.yml tests the rules.
groups:
  - name: alluvium
    rules:
      - alert: AlluviumStreamUnavailable
        expr: alluvium_component_healthy{component=~"stream .*|table .* partition .*"} == 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} cannot consume {{ $labels.component }}. See system.consumers."
      - alert: AlluviumSegmentStorageFailing
        expr: alluvium_component_healthy{role="server",component=~"segments|deep store|data folder|consuming rows on disk"} == 0
        for: 10m
        annotations:
          summary: "{{ $labels.instance }} cannot build or store segments ({{ $labels.component }}). See its /health endpoint."
      - alert: AlluviumDiskUnwritable
        expr: alluvium_component_healthy{component="disk"} == 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} cannot write to its data directory. See its /health endpoint."
      - alert: AlluviumDiskSlow
        expr: histogram_quantile(0.9, rate(alluvium_disk_sync_seconds_bucket[5m])) > 0.5
        for: 10m
        annotations:
          summary: "One sync in ten takes {{ $value | humanizeDuration }} or longer in the {{ $labels.directory }} directory of {{ $labels.instance }}."
      - alert: AlluviumSegmentsUnderReplicated
        expr: alluvium_controller_segments_under_replicated > 0
        for: 15m
        annotations:
          summary: "{{ $value }} segments have too few replicas on healthy servers. See system.instances and system.segments."
      - alert: AlluviumInstanceDown
        expr: alluvium_controller_instance_silent_seconds > 30
        annotations:
          summary: "{{ $labels.id }} has sent no heartbeat for {{ $value | humanizeDuration }}."
      - alert: AlluviumNoLeader
        expr: sum(alluvium_controller_is_leader) == 0 or absent(alluvium_controller_is_leader)
        for: 1m
        annotations:
          summary: "The controllers have no leader. Writes, DDL and segment commits are blocked."
      - alert: AlluviumMemoryNearLimit
        expr: go_memstats_heap_inuse_bytes > 0.9 * go_gc_gomemlimit_bytes and on (instance) alluvium_component_healthy
        for: 10m
        annotations:
          summary: "{{ $labels.instance }} is using more than 90% of its memory limit."
      - alert: AlluviumUnreadRecordsExpiring
        expr: alluvium_server_consumer_loss_horizon_seconds >= 0 < 3600 and alluvium_server_consumer_lag_seconds > 60
        for: 5m
        annotations:
          summary: "Unread records of {{ $labels.table }} partition {{ $labels.partition }} expire from the stream within an hour."
      - alert: AlluviumConsumerLagGrowing
        expr: alluvium_server_consumer_lag_seconds > 300 and deriv(alluvium_server_consumer_lag_seconds[15m]) > 0
        for: 15m
        annotations:
          summary: "{{ $labels.table }} partition {{ $labels.partition }} is {{ $value | humanizeDuration }} behind, and the lag is growing."
      - alert: AlluviumRecordsRejected
        expr: rate(alluvium_records_rejected_total[10m]) > 0
        for: 10m
        annotations:
          summary: "{{ $labels.table }} is rejecting records. See system.ingestion_errors."
      - alert: AlluviumUploadsPending
        expr: alluvium_server_uploads_pending > 10
        for: 30m
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} sealed segments that are not in the deep store."
      - alert: AlluviumRecoveryPointOld
        expr: timestamp(alluvium_controller_recovery_point_timestamp_seconds) - alluvium_controller_recovery_point_timestamp_seconds > 30
        for: 2m
        annotations:
          summary: "Recent commits are not in the deep store, so a restore would lose them. See /health on {{ $labels.instance }}."
      - alert: AlluviumArchiveDamaged
        expr: alluvium_controller_archive_faults > 0
        for: 1m
        annotations:
          summary: "The backup in the deep store is damaged or has forked. See /health on {{ $labels.instance }}."
      - alert: AlluviumSegmentQuarantined
        expr: increase(alluvium_server_segments_quarantined_total[1h]) > 0
        annotations:
          summary: "{{ $labels.instance }} quarantined a corrupt segment file."
      - alert: AlluviumTasksFailing
        expr: increase(alluvium_controller_subtasks_total{result="failed"}[1h]) > 10
        annotations:
          summary: "Background tasks of type {{ $labels.task }} are failing repeatedly. See system.jobs."
      - alert: AlluviumCertificateExpiring
        expr: alluvium_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        annotations:
          summary: "The {{ $labels.of }} certificate of {{ $labels.instance }} expires within 14 days."
