# Prometheus alert rules for Corium nodes. The names of the scrape jobs must start with "corium".
# `cctl pki export` sets the labels node and cluster. Commands use the address, because sites may share node names.
# Each runbook is a page of the manual. Put the address of your copy before it to get a link.
groups:
  - name: corium
    rules:
      - alert: CoriumNodeDown
        expr: up{job=~"corium.*"} == 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }}/{{ or $labels.node $labels.instance }}: The node does not respond to Prometheus"
          description: Run `cctl status {{ $labels.instance }}`. If the node responds there, run `cctl pki export` again, and check whether the client certificate of Prometheus has expired.
          runbook: docs/guides/troubleshooting.md

      # The node has already waited out the grace period of these checks.
      - alert: CoriumUrgentCheckFailing
        expr: corium_check_failure{urgent="true"}
        labels: { severity: critical }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }}/{{ or $labels.node $labels.instance }}: {{ $labels.summary }}"
          description: 'Fix: {{ reReplaceAll "\\bNODE\\b" $labels.instance $labels.fix }}.'
          runbook: docs/reference/checks.md#{{ $labels.code }}

      - alert: CoriumCheckFailing
        expr: corium_check_ok == 0 unless on (job, instance, check) corium_check_failure{urgent="true"}
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }}/{{ or $labels.node $labels.instance }}: The health check {{ $labels.check }} is failing"
          description: Run `cctl status {{ $labels.instance }}` for the cause and the fix.
          runbook: docs/reference/checks.md

      - alert: CoriumKubernetesDown
        expr: corium_kubernetes_active == 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }}/{{ or $labels.node $labels.instance }}: k0s is not running"
          description: Run `cctl status {{ $labels.instance }}` for the cause and the fix.
          runbook: docs/reference/checks.md#k0s-stopped

      - alert: CoriumNodeNotReady
        expr: corium_kubernetes_node_ready == 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }}/{{ or $labels.node $labels.instance }}: The Node is not Ready"
          description: Run `cctl status {{ $labels.instance }}` for the cause and the fix.
          runbook: docs/reference/checks.md#node-not-ready

      - alert: CoriumCertificateExpiring
        expr: min without (certificate) (corium_certificate_not_after_timestamp_seconds{certificate!="api"}) - time() < 30 * 86400
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }}/{{ or $labels.node $labels.instance }}: A certificate has less than 30 days left"
          description: Run `cctl status {{ $labels.instance }}` to see which one, and how to renew it.
          runbook: docs/reference/checks.md#certificates-expiring

      - alert: CoriumCertificateExpired
        expr: min without (certificate) (corium_certificate_not_after_timestamp_seconds{certificate!="api"}) - time() <= 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }}/{{ or $labels.node $labels.instance }}: A certificate has expired"
          description: Run `cctl status {{ $labels.instance }}` to see which one, and how to renew it.
          runbook: docs/reference/checks.md#certificates-expiring

      - alert: CoriumCAExpiring
        expr: corium_certificate_not_after_timestamp_seconds{certificate=~"operator CA|.*[ -]ca"} - time() < 365 * 86400
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }}/{{ or $labels.node $labels.instance }}: The certificate of {{ $labels.certificate }} has less than a year left"
          description: Nothing renews a CA. Run `cctl status {{ $labels.instance }}` to see how to replace it.
          runbook: docs/reference/checks.md#certificates-expiring

      - alert: CoriumFilesystemLow
        expr: corium_mount_low == 1 unless corium_mount_full == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }}/{{ or $labels.node $labels.instance }}: The filesystem {{ $labels.mount }} is low on space or inodes"
          description: Run `cctl disk usage {{ $labels.instance }}`.
          runbook: docs/reference/checks.md#space-low

      - alert: CoriumFilesystemFull
        expr: corium_mount_full == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }}/{{ or $labels.node $labels.instance }}: The filesystem {{ $labels.mount }} is out of space or inodes"
          description: Run `cctl disk usage {{ $labels.instance }}`.
          runbook: docs/reference/checks.md#space-full

      - alert: CoriumDatastoreNearQuota
        expr: corium_datastore_size_bytes / corium_datastore_quota_bytes >= 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }}/{{ or $labels.node $labels.instance }}: etcd has reached 80% of its quota"
          description: Run `cctl cluster defrag -f FILE`.
          runbook: docs/reference/checks.md#datastore-nearly-full

      - alert: CoriumDatastoreAlarm
        expr: corium_datastore_alarm == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }}/{{ or $labels.node $labels.instance }}: etcd refuses writes because of its {{ $labels.alarm }} alarm"
          description: For NOSPACE, run `cctl cluster defrag -f FILE`. For CORRUPT, restore a backup.
          runbook: docs/reference/checks.md#datastore-full

      - alert: CoriumEtcdMemberDown
        expr: corium_etcd_member_up == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }}/{{ or $labels.node $labels.instance }}: The etcd member {{ $labels.member }} is down"
          description: Start that controller, or replace it with `cctl cluster apply -f FILE --replace NAME`.
          runbook: docs/reference/checks.md#etcd-member-down

      - alert: CoriumEtcdQuorumLost
        expr: corium_etcd_quorum_margin < 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }}/{{ or $labels.node $labels.instance }}: etcd has lost quorum"
          description: Start the other controllers. If they are lost, run `cctl cluster recover {{ $labels.instance }}`.
          runbook: docs/reference/checks.md#etcd-quorum-lost

      - alert: CoriumBackupFailing
        expr: corium_backup_ok == 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }}/{{ or $labels.node $labels.instance }}: The scheduled backup has failed or is overdue"
          description: Run `cctl status {{ $labels.instance }}` for the cause and the fix.
          runbook: docs/reference/checks.md#backup-failed

      - alert: CoriumVolumeBackupFailing
        expr: corium_volume_backup_ok == 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }}/{{ or $labels.node $labels.instance }}: The backup of the volumes has failed, is overdue or is damaged"
          description: Run `cctl volume list {{ $labels.instance }}` for the cause and the fix.
          runbook: docs/reference/checks.md#volume-backup-failed

      # A new volume has no copy until the next run. Raise both times if you back up less often than daily.
      - alert: CoriumVolumeNotBackedUp
        expr: time() - corium_volume_backup_timestamp_seconds > 26 * 3600
        for: 26h
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }}/{{ or $labels.node $labels.instance }}: Volume {{ $labels.volume }} has no recent backup"
          description: Run `cctl volume list {{ $labels.instance }}` for the cause and the fix.
          runbook: docs/reference/checks.md#volume-backup-failed

      # The delay lets an automatic upgrade finish first. Only a node that checks a release source has this metric.
      - alert: CoriumSecurityFixWaiting
        expr: corium_upgrade_security_fix == 1
        for: 6h
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }}/{{ or $labels.node $labels.instance }}: The node lacks the security fix of release {{ $labels.version }}"
          description: Run `cctl status {{ $labels.instance }}` to see which release to install.
          runbook: docs/guides/automatic-upgrades.md
