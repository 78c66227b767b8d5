groups:
  - name: alluvium
    rules:
      - alert: AlluviumStreamAway
        expr: alluvium_component_healthy{component=~"stream .*"} == 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.component }} does not answer, or a partition of it stopped; see system.consumers"
      - alert: AlluviumSealsFail
        expr: alluvium_component_healthy{role="server",component=~"segments|deep store|data folder|consuming rows on disk"} == 0
        for: 10m
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.component }} fails; /health says why"
      - alert: AlluviumInstanceSilent
        expr: alluvium_controller_instance_silent_seconds > 30
        annotations:
          summary: "{{ $labels.id }} was last heard of {{ $value }} s ago"
      - alert: AlluviumNoLeader
        expr: sum(alluvium_controller_is_leader) == 0 or absent(alluvium_controller_is_leader)
        for: 1m
        annotations:
          summary: "no controller leads: tables can't change and segments can't be committed"
      - alert: AlluviumMemoryNearBudget
        expr: go_memstats_heap_inuse_bytes > 0.9 * go_gc_gomemlimit_bytes
        for: 10m
        annotations:
          summary: "{{ $labels.instance }}: memory stays within a tenth of its budget"
      - alert: AlluviumDataLossNear
        expr: alluvium_server_consumer_loss_horizon_seconds >= 0 and alluvium_server_consumer_loss_horizon_seconds < 3600
        for: 5m
        annotations:
          summary: "{{ $labels.table }} partition {{ $labels.partition }}: unread records leave the stream within an hour"
      - alert: AlluviumLagGrows
        expr: deriv(alluvium_server_consumer_lag_records[15m]) > 0 and alluvium_server_consumer_lag_records > 100000
        for: 15m
        annotations:
          summary: "{{ $labels.table }} partition {{ $labels.partition }} falls behind"
      - alert: AlluviumRecordsRefused
        expr: rate(alluvium_server_records_rejected_total[10m]) > 0
        for: 10m
        annotations:
          summary: "{{ $labels.table }}: records are refused; see system.ingestion_errors"
      - alert: AlluviumUploadsPending
        expr: alluvium_server_uploads_pending > 10
        for: 30m
        annotations:
          summary: "{{ $labels.instance }}: sealed segments wait for the deep store"
      - alert: AlluviumRecoveryPointOld
        expr: timestamp(alluvium_controller_recovery_point_timestamp_seconds) - alluvium_controller_recovery_point_timestamp_seconds > 30
        for: 2m
        annotations:
          summary: "{{ $labels.instance }}: recent commits are not in the deep store, so a restore would lose them; see state archive in /health"
      - alert: AlluviumSegmentQuarantined
        expr: increase(alluvium_server_segments_quarantined_total[1h]) > 0
        annotations:
          summary: "{{ $labels.instance }}: a segment file was corrupt and set aside"
      - alert: AlluviumTasksFail
        expr: increase(alluvium_controller_task_units_total{result="failed"}[1h]) > 10
        annotations:
          summary: "{{ $labels.task }}: background work fails again and again; see system.jobs"
      - alert: AlluviumCertificateEnds
        expr: alluvium_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        annotations:
          summary: "{{ $labels.instance }}: the certificate ({{ $labels.of }}) ends within two weeks"
