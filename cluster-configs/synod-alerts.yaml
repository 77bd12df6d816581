# Alert rules for Prometheus. docs/guide/production.md says how to set them up.
# A critical alert means that requests fail or data is at risk. The name of each scrape job must contain "synod".
# Each runbook is a page of the manual, which the packages install under /usr/share/doc/synod.
groups:
  - name: synod
    rules:
      - alert: SynodDown
        expr: up{job=~".*synod.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not responding"
          runbook: docs/guide/operations.md
      - alert: SynodNoQuorum
        expr: etcd_server_has_leader{job=~".*synod.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach a quorum"
          runbook: docs/guide/operations.md
      - alert: SynodAlarm
        expr: synod_alarms > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has an alarm; run 'synod alarm list'"
          runbook: docs/guide/space.md#when-puts-are-refused
      - alert: SynodQuotaAlmostFull
        expr: etcd_mvcc_db_total_size_in_use_in_bytes{job=~".*synod.*"} > 0.8 * etcd_server_quota_backend_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has used 80% of its quota"
          runbook: docs/guide/space.md#when-puts-are-refused
      - alert: SynodDiskAlmostFull
        expr: synod_disk_free_bytes < 2 * synod_disk_reserve_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running out of disk space"
          runbook: docs/guide/space.md#when-puts-are-refused
      - alert: SynodDiskCrowded
        expr: synod_disk_crowded > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Other files fill the disk of {{ $labels.instance }}; free space there, or the node will stop"
          runbook: docs/guide/space.md#a-disk-that-another-program-fills
      - alert: SynodMemoryAlmostFull
        expr: synod_state_memory_bytes > 0.7 * (synod_state_memory_max_bytes > 0)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has used 70% of its memory for keys; at 100% the cluster refuses puts"
          runbook: docs/guide/memory.md#when-memory-is-full
      - alert: SynodWritesStuck
        expr: avg_over_time(synod_writes_stuck[1m]) > 0.5
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot commit writes; run 'synod why'"
          runbook: docs/guide/operations.md
      - alert: SynodDiskHangs
        expr: synod_disk_hangs > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a hung disk"
          runbook: docs/guide/disks.md#a-disk-that-hangs
      - alert: SynodDiskUnreadable
        expr: synod_disk_unreadable > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot read its state"
          runbook: docs/guide/disks.md#a-node-reports-a-disk-error
      - alert: SynodDiskDamaged
        expr: synod_scrub_damaged > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has damaged data"
          runbook: docs/guide/disks.md#a-node-reports-a-disk-error
      - alert: SynodCertificateExpires
        expr: synod_tls_certificate_expiry_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a certificate that expires within two weeks"
          runbook: docs/guide/tls.md#renewing
      - alert: SynodReloadFailed
        expr: synod_config_reload_failed > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has refused its configuration file, and keeps its old settings"
          runbook: docs/guide/service.md#reloading
      - alert: SynodCertificateRefused
        expr: synod_tls_files_refused > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use its new certificate files"
          runbook: docs/guide/tls.md#renewing
      - alert: SynodCAExpires
        expr: synod_tls_ca_expiry_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} trusts a CA for clients that expires within two weeks"
          runbook: docs/guide/tls.md#renewing
      - alert: SynodPeerCertificateExpires
        expr: synod_tls_peer_certificate_expiry_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a peer certificate that expires within two weeks"
          runbook: docs/guide/tls.md#renewing
      - alert: SynodPeerCertificateRefused
        expr: synod_tls_peer_files_refused > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use its new peer certificate files"
          runbook: docs/guide/tls.md#renewing
      - alert: SynodPeerCAExpires
        expr: synod_tls_peer_ca_expiry_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} trusts a CA for peers that expires within two weeks"
          runbook: docs/guide/tls.md#renewing
      - alert: SynodArchiveLags
        expr: synod_archive_lag_seconds > 30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has fallen behind the cluster"
          runbook: docs/guide/backup.md#when-the-archive-falls-behind
      - alert: SynodArchiveNotRestorable
        expr: synod_archive_restorable == 0
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no usable base snapshot"
          runbook: docs/guide/backup.md#when-the-archive-falls-behind
