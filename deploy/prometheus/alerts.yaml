# Alert rules for Prometheus. docs/reference/alerts.md says what to do about each.
# The nodes of a cluster agree in the labels job, cluster and namespace, which may be missing, and in
# the cluster_id that they report.
groups:
  - name: miruvor
    rules:
      # The nodes that answer, with the value 1. While one of a job reports no cluster_id, as during
      # an upgrade from 0.4.0, none has that label.
      - record: miruvor:node
        expr: |
          group by (job, cluster, namespace, instance, pod, cluster_id) (miruvor_cluster_info)
            unless on (job, cluster, namespace) (
              miruvor_shard_leading
                unless on (job, cluster, namespace, instance) miruvor_cluster_info
            )
          or on (job, cluster, namespace, instance)
            group by (job, cluster, namespace, instance, pod) ({__name__=~"miruvor_.+", le=""})

      # The same, and the nodes that have answered before, for as long as Prometheus asks them.
      - record: miruvor:node_known
        expr: |
          miruvor:node
          or on (job, cluster, namespace, instance) (
            last_over_time(miruvor:node_known[1d])
              and on (job, cluster, namespace, instance) up == 0
          )

      # A node counts by its address or its pod, since a restore gives it another cluster_id. One
      # that has no ID yet is no cluster by itself. The last part is for a cluster that Prometheus
      # has never reached.
      - alert: MiruvorClusterDown
        expr: |
          group by (job, cluster, namespace, cluster_id) (last_over_time(miruvor:node_known[1d]))
          unless on (job, cluster, namespace, cluster_id) (
            last_over_time(miruvor:node_known[1d])
              and on (job, cluster, namespace, instance) miruvor:node
            or last_over_time(miruvor:node_known{pod!=""}[1d])
              and on (job, cluster, namespace, pod) miruvor:node
            or last_over_time(miruvor:node_known{cluster_id=~"0*"}[1d])
              and on (job, cluster, namespace) miruvor:node
          )
          or max by (job, cluster, namespace) (up{job=~".*miruvor.*"}) == 0
            unless on (job, cluster, namespace) last_over_time(miruvor:node_known[1d])
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of the cluster answers"
          runbook_url: docs/reference/alerts.md#miruvorclusterdown

      - alert: MiruvorNodeDown
        expr: |
          up == 0 and on (job, cluster, namespace) miruvor:node_known
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          runbook_url: docs/reference/alerts.md#miruvornodedown

      - alert: MiruvorShardWithoutLeader
        expr: |
          max by (job, cluster, namespace, cluster_id, shard) (
            miruvor_shard_leading
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Shard {{ $labels.shard }} has no leader: its keys can't be read or written"
          runbook_url: docs/reference/alerts.md#miruvorshardwithoutleader

      - alert: MiruvorSurvivesNoFailure
        expr: |
          max by (job, cluster, namespace, cluster_id) (
            miruvor_failures_survived
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) == 0
          and max by (job, cluster, namespace, cluster_id) (
            miruvor_voting_members
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The cluster stops if one more node fails"
          runbook_url: docs/reference/alerts.md#miruvorsurvivesnofailure

      - alert: MiruvorNoSpace
        expr: |
          max by (job, cluster, namespace, cluster_id, node) (
            miruvor_alarm{kind="no_space"}
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) > 0
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.node }} is full, and its shards refuse puts"
          runbook_url: docs/reference/alerts.md#miruvornospace

      - alert: MiruvorDiskFillsUp
        expr: |
          miruvor_storage_free_bytes < 2 * miruvor_storage_reserve_bytes
          or (miruvor_storage_quota_bytes > 0
            and miruvor_storage_in_use_bytes > 0.85 * miruvor_storage_quota_bytes)
          or (predict_linear(miruvor_storage_free_bytes[6h], 24 * 3600)
              < miruvor_storage_reserve_bytes
            and miruvor_storage_free_bytes < 0.3 * (miruvor_storage_free_bytes
              + miruvor_storage_used_bytes + miruvor_log_disk_bytes))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} will soon be full"
          runbook_url: docs/reference/alerts.md#miruvordiskfillsup

      - alert: MiruvorTenantWithoutLeader
        expr: |
          max by (job, cluster, namespace, cluster_id, tenant) (
            miruvor_tenant_leading
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Tenant {{ $labels.tenant }} has no leader"
          runbook_url: docs/reference/alerts.md#miruvortenantwithoutleader

      - alert: MiruvorTenantNearQuota
        expr: |
          max by (job, cluster, namespace, cluster_id, tenant) (
            (miruvor_tenant_bytes / miruvor_tenant_quota_bytes)
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) > 0.85
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Tenant {{ $labels.tenant }} is near its quota"
          runbook_url: docs/reference/alerts.md#miruvortenantnearquota

      - alert: MiruvorTenantNoSpace
        expr: |
          max by (job, cluster, namespace, cluster_id, tenant) (
            miruvor_tenant_no_space
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Tenant {{ $labels.tenant }} refuses puts: it or a node of it is full"
          runbook_url: docs/reference/alerts.md#miruvortenantnospace

      - alert: MiruvorDamagedData
        expr: |
          max by (job, cluster, namespace, cluster_id, node) (
            miruvor_findings{kind="file_damaged"}
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) > 0
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.node }} has a damaged file"
          runbook_url: docs/reference/alerts.md#miruvordamageddata

      - alert: MiruvorSlowDisk
        expr: |
          histogram_quantile(0.99, rate(miruvor_log_sync_seconds_bucket[5m])) > 0.1
          or increase(miruvor_log_slow_writes_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} takes long to write its log"
          runbook_url: docs/reference/alerts.md#miruvorslowdisk

      - alert: MiruvorAuditLinesDropped
        expr: increase(miruvor_audit_dropped_lines_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops lines of its audit log"
          runbook_url: docs/reference/alerts.md#miruvorauditlinesdropped

      - alert: MiruvorReplicaBehind
        expr: min_over_time(miruvor_raft_follower_lag_entries[10m]) > 5000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} does not keep up with shard {{ $labels.shard }}"
          runbook_url: docs/reference/alerts.md#miruvorreplicabehind

      - alert: MiruvorNodesDisconnected
        expr: miruvor_peer_connected == 0 or miruvor_peer_detour == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't reach node {{ $labels.node }} directly"
          runbook_url: docs/reference/alerts.md#miruvornodesdisconnected

      - alert: MiruvorManyElections
        expr: |
          max by (job, cluster, namespace, cluster_id, shard) (
            increase(miruvor_raft_term[15m])
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) > 5
        labels: {severity: warning}
        annotations:
          summary: "Shard {{ $labels.shard }} changes its leader again and again"
          runbook_url: docs/reference/alerts.md#miruvormanyelections

      - alert: MiruvorOverloaded
        expr: |
          sum by (job, cluster, namespace, instance) (
            rate(miruvor_admission_refused_requests_total[5m])
          ) > 1
          or max by (job, cluster, namespace, cluster_id, node) (
            miruvor_findings{kind=~"shard_saturated|link_saturated"}
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ if $labels.node }}Node {{ $labels.node }} is saturated{{ else -}}
            {{ $labels.instance }} refuses requests, because there are too many{{ end }}
          runbook_url: docs/reference/alerts.md#miruvoroverloaded

      - alert: MiruvorLeasesNotRevoked
        expr: min_over_time(miruvor_leases_revoking[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Keys of expired leases are still there"
          runbook_url: docs/reference/alerts.md#miruvorleasesnotrevoked

      - alert: MiruvorFollowerLags
        expr: |
          max by (job, cluster, namespace, cluster_id) (
            (miruvor_follow_lag_seconds > 10 or miruvor_follow_state{state="copying"})
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The cluster is behind the one that it follows"
          runbook_url: docs/reference/alerts.md#miruvorfollowerlags

      - alert: MiruvorStandbyNotPromotable
        expr: |
          min by (job, cluster, namespace, cluster_id) (
            miruvor_follow_promotable
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) == 0
          or min by (job, cluster, namespace, cluster_id, tenant) (
            miruvor_tenant_follow_promotable
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) == 0
          unless on (job, cluster, namespace, cluster_id) (
            miruvor_follow_promotable
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The standby could not be promoted without a loss"
          runbook_url: docs/reference/alerts.md#miruvorstandbynotpromotable

      - alert: MiruvorOldSourceInUse
        expr: |
          max by (job, cluster, namespace, cluster_id, tenant) (
            (miruvor_follow_source_fence{state=~"writable|denied"}
              or miruvor_tenant_follow_source_fence{state=~"writable|denied"}
              or miruvor_follow_source_renewed_leases > 0
              or miruvor_tenant_follow_source_renewed_leases > 0)
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          )
        labels: {severity: critical}
        annotations:
          summary: "The source of a promoted cluster takes writes or renews leases"
          runbook_url: docs/reference/alerts.md#miruvoroldsourceinuse

      - alert: MiruvorTwoPrimaries
        expr: |
          max by (job, cluster, namespace, cluster_id) (
            miruvor_follow_in_doubt
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster and the one that it is told to follow may both be primaries"
          runbook_url: docs/reference/alerts.md#miruvortwoprimaries

      - alert: MiruvorBackupMissing
        expr: |
          time() - max by (job, cluster, namespace, cluster_id) (
            miruvor_backup_time_seconds
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) > 2 * max by (job, cluster, namespace, cluster_id) (
            miruvor_backup_interval_seconds
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          )
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The last backup of the cluster is {{ $value | humanizeDuration }} old"
          runbook_url: docs/reference/alerts.md#miruvorbackupmissing

      - alert: MiruvorNodeHangs
        expr: |
          max by (job, cluster, namespace, cluster_id, node, kind) (
            miruvor_findings{kind=~"disk_full|disk_hung|disk_unwritable|worker_stuck"}
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.node }} answers, but makes no progress: {{ $labels.kind }}"
          runbook_url: docs/reference/alerts.md#miruvornodehangs

      - alert: MiruvorNodeUnstable
        expr: |
          max by (job, cluster, namespace, cluster_id, node, kind) (
            miruvor_findings{kind=~"node_restarting|node_starved|node_silent|disk_slow|replica_lags"}
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} is unfit to lead: {{ $labels.kind }}"
          runbook_url: docs/reference/alerts.md#miruvornodeunstable

      - alert: MiruvorBadLink
        expr: |
          max by (job, cluster, namespace, cluster_id, node, kind) (
            miruvor_findings{kind=~"link_.*"}
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The network of node {{ $labels.node }} has a fault: {{ $labels.kind }}"
          runbook_url: docs/reference/alerts.md#miruvorbadlink

      - alert: MiruvorWrongClock
        expr: |
          max by (job, cluster, namespace, cluster_id, node, kind) (
            miruvor_findings{kind=~"clock_wrong|clocks_differ"}
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of node {{ $labels.node }} differs from the others"
          runbook_url: docs/reference/alerts.md#miruvorwrongclock

      - alert: MiruvorBackupFails
        expr: |
          max by (job, cluster, namespace, cluster_id, node, kind) (
            miruvor_findings{kind=~"backup_stuck|backup_failing"}
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} can't make backups: {{ $labels.kind }}"
          runbook_url: docs/reference/alerts.md#miruvorbackupfails

      - alert: MiruvorReplicasDiffer
        expr: |
          max by (job, cluster, namespace, cluster_id) (
            (miruvor_findings{kind=~"replica_differs|replicas_disagree|histories_mixed"}
              or miruvor_replicas_set_aside)
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) > 0
        labels: {severity: critical}
        annotations:
          summary: "Replicas of a shard differ, or one was set aside"
          runbook_url: docs/reference/alerts.md#miruvorreplicasdiffer

      - alert: MiruvorComparisonOverdue
        expr: |
          max by (job, cluster, namespace, cluster_id, node, kind) (
            miruvor_findings{kind="comparison_overdue"}
              * on (job, cluster, namespace, instance) group_left (cluster_id) miruvor:node
          ) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The replicas of node {{ $labels.node }} are not compared with the others"
          runbook_url: docs/reference/alerts.md#miruvorcomparisonoverdue

      # A short-lived certificate is due only in the last quarter of its life.
      - alert: MiruvorCertificateDue
        expr: |
          miruvor_tls_certificate_expiry_timestamp_seconds - time() < 30 * 86400
            unless miruvor_tls_certificate_due == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} is due for renewal"
          runbook_url: docs/reference/alerts.md#miruvorcertificatedue

      - alert: MiruvorCertificateExpires
        expr: |
          miruvor_tls_certificate_expiry_timestamp_seconds - time() < 2 * 86400
            unless miruvor_tls_certificate_due == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A certificate of {{ $labels.instance }} has expired, or will within two days"
          runbook_url: docs/reference/alerts.md#miruvorcertificateexpires
