# promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: nothing is wrong
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="n1"}', values: "1x60"}
      - {series: 'miruvor_storage_full{job="kv",instance="n1"}', values: "0x60"}
      - {series: 'miruvor_shard_leading{job="kv",instance="n1",shard="1"}', values: "1x60"}
      - {series: 'miruvor_shard_leading{job="kv",instance="n2",shard="1"}', values: "0x60"}
      - {series: 'miruvor_storage_free_bytes{job="kv",instance="n1"}', values: "90000000000-1000000x60"}
      - {series: 'miruvor_storage_used_bytes{job="kv",instance="n1"}', values: "1000000000+1000000x60"}
      - {series: 'miruvor_storage_in_use_bytes{job="kv",instance="n1"}', values: "1000000000+1000000x60"}
      - {series: 'miruvor_storage_reserve_bytes{job="kv",instance="n1"}', values: "268435456x60"}
      - {series: 'miruvor_storage_quota_bytes{job="kv",instance="n1"}', values: "0x60"}
      - {series: 'miruvor_log_disk_bytes{job="kv",instance="n1"}', values: "100000000x60"}
      - {series: 'miruvor_log_sync_seconds_bucket{job="kv",instance="n1",le="0.001"}', values: "0+600x60"}
      - {series: 'miruvor_log_sync_seconds_bucket{job="kv",instance="n1",le="+Inf"}', values: "0+600x60"}
      - {series: 'miruvor_raft_follower_lag_entries{job="kv",instance="n1",shard="1",node="2"}', values: "0 100000 0x58"}
      - {series: 'miruvor_raft_term{job="kv",instance="n1",shard="1"}', values: "1x20 3x40"}
      - {series: 'miruvor_backup_time_seconds{job="kv",instance="n1"}', values: "0+60x60"}
      - {series: 'miruvor_backup_interval_seconds{job="kv",instance="n1"}', values: "3600x60"}
    alert_rule_test:
      - {eval_time: 50m, alertname: MiruvorNodeDown}
      - {eval_time: 50m, alertname: MiruvorShardWithoutLeader}
      - {eval_time: 50m, alertname: MiruvorNoSpace}
      - {eval_time: 50m, alertname: MiruvorDiskFillsUp}
      - {eval_time: 50m, alertname: MiruvorDamagedData}
      - {eval_time: 50m, alertname: MiruvorSlowDisk}
      - {eval_time: 50m, alertname: MiruvorReplicaBehind}
      - {eval_time: 50m, alertname: MiruvorNodesDisconnected}
      - {eval_time: 50m, alertname: MiruvorManyElections}
      - {eval_time: 50m, alertname: MiruvorOverloaded}
      - {eval_time: 50m, alertname: MiruvorLeasesNotRevoked}
      - {eval_time: 50m, alertname: MiruvorBackupMissing}

  - name: everything is wrong
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="n1"}', values: "1x60"}
      - {series: 'up{job="kv",instance="n2"}', values: "0x60"}
      - {series: 'up{job="other",instance="x"}', values: "0x60"}
      - {series: 'miruvor_storage_full{job="kv",instance="n1"}', values: "1x60"}
      - {series: 'miruvor_shard_leading{job="kv",instance="n1",shard="1"}', values: "0x60"}
      - {series: 'miruvor_alarm{job="kv",instance="n1",node="1",kind="no_space"}', values: "1x60"}
      - {series: 'miruvor_storage_free_bytes{job="kv",instance="n1"}', values: "300000000x60"}
      - {series: 'miruvor_storage_reserve_bytes{job="kv",instance="n1"}', values: "268435456x60"}
      - {series: 'miruvor_findings{job="kv",instance="n1",kind="file_damaged",node="1"}', values: "1x60"}
      - {series: 'miruvor_log_sync_seconds_bucket{job="kv",instance="n1",le="0.1"}', values: "0+50x60"}
      - {series: 'miruvor_log_sync_seconds_bucket{job="kv",instance="n1",le="0.5"}', values: "0+60x60"}
      - {series: 'miruvor_log_sync_seconds_bucket{job="kv",instance="n1",le="+Inf"}', values: "0+60x60"}
      - {series: 'miruvor_raft_follower_lag_entries{job="kv",instance="n1",shard="1",node="2"}', values: "9000x60"}
      - {series: 'miruvor_peer_connected{job="kv",instance="n1",node="2"}', values: "0x60"}
      - {series: 'miruvor_raft_term{job="kv",instance="n1",shard="1"}', values: "1+1x60"}
      - {series: 'miruvor_admission_refused_requests_total{job="kv",instance="n1",cause="log"}', values: "0+600x60"}
      - {series: 'miruvor_leases_revoking{job="kv",instance="n1"}', values: "3x60"}
      - {series: 'miruvor_backup_time_seconds{job="kv",instance="n1"}', values: "0x60"}
      - {series: 'miruvor_backup_interval_seconds{job="kv",instance="n1"}', values: "600x60"}
    alert_rule_test:
      - eval_time: 50m
        alertname: MiruvorNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n2}
            exp_annotations:
              summary: n2 does not answer
              runbook_url: docs/reference/alerts.md#miruvornodedown
      - eval_time: 50m
        alertname: MiruvorBackupMissing
        exp_alerts:
          - exp_labels: {severity: warning, job: kv}
            exp_annotations:
              summary: The last backup of the cluster is 50m 0s old
              runbook_url: docs/reference/alerts.md#miruvorbackupmissing
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples: [{labels: "{}", value: 12}]

  - name: all nodes are gone
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="n1"}', values: "1x10 0x20"}
      - {series: 'miruvor_storage_full{job="kv",instance="n1"}', values: "0x10 _x20"}
      - {series: 'up{job="other",instance="n1"}', values: "0x30"}
    alert_rule_test:
      - eval_time: 25m
        alertname: MiruvorNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1}
            exp_annotations:
              summary: "n1 does not answer"
              runbook_url: docs/reference/alerts.md#miruvornodedown

  - name: no node may fail
    interval: 1m
    input_series:
      - {series: 'miruvor_failures_survived{job="kv",instance="n1"}', values: "1x20 0x40"}
      - {series: 'miruvor_voting_members{job="kv",instance="n1"}', values: "3x60"}
      - {series: 'miruvor_failures_survived{job="alone",instance="x"}', values: "0x60"}
      - {series: 'miruvor_voting_members{job="alone",instance="x"}', values: "1x60"}
    alert_rule_test:
      - {eval_time: 25m, alertname: MiruvorSurvivesNoFailure}
      - eval_time: 50m
        alertname: MiruvorSurvivesNoFailure
        exp_alerts:
          - exp_labels: {severity: warning, job: kv}
            exp_annotations:
              summary: "The cluster stops if one more node fails"
              runbook_url: docs/reference/alerts.md#miruvorsurvivesnofailure

  - name: a follower loses its source
    interval: 1m
    input_series:
      - {series: 'miruvor_follow_lag_seconds{job="kv",instance="n1"}', values: "0x20 60+60x20"}
    alert_rule_test:
      - {eval_time: 20m, alertname: MiruvorFollowerLags}
      - eval_time: 30m
        alertname: MiruvorFollowerLags
        exp_alerts:
          - exp_labels: {severity: warning, job: kv}
            exp_annotations:
              summary: "The cluster is behind the one that it follows"
              runbook_url: docs/reference/alerts.md#miruvorfollowerlags

  - name: a standby has an obstacle, and an old source is disarmed
    interval: 1m
    input_series:
      - {series: 'miruvor_follow_promotable{job="kv"}', values: "1x20 0x20"}
      - {series: 'miruvor_tenant_follow_promotable{job="kv",tenant="a"}', values: "1x20 0x20"}
      - {series: 'miruvor_follow_source_fence{job="new",state="writable"}', values: "_x21 1x20"}
      - {series: 'miruvor_follow_source_fence{job="shut",state="denied"}', values: "_x21 1x20"}
    alert_rule_test:
      - {eval_time: 20m, alertname: MiruvorStandbyNotPromotable}
      - {eval_time: 20m, alertname: MiruvorOldSourceInUse}
      - eval_time: 30m
        alertname: MiruvorStandbyNotPromotable
        exp_alerts:
          - exp_labels: {severity: warning, job: kv}
            exp_annotations:
              summary: "The standby could not be promoted without a loss"
              runbook_url: docs/reference/alerts.md#miruvorstandbynotpromotable
      - eval_time: 30m
        alertname: MiruvorOldSourceInUse
        exp_alerts:
          - exp_labels: {severity: critical, job: new}
            exp_annotations:
              summary: "The source of a promoted cluster takes writes or renews leases"
              runbook_url: docs/reference/alerts.md#miruvoroldsourceinuse
          - exp_labels: {severity: critical, job: shut}
            exp_annotations:
              summary: "The source of a promoted cluster takes writes or renews leases"
              runbook_url: docs/reference/alerts.md#miruvoroldsourceinuse

  - name: a restored cluster meets another primary
    interval: 1m
    input_series:
      - {series: 'miruvor_follow_in_doubt{job="kv"}', values: "0x20 1x20"}
    alert_rule_test:
      - {eval_time: 20m, alertname: MiruvorTwoPrimaries}
      - eval_time: 30m
        alertname: MiruvorTwoPrimaries
        exp_alerts:
          - exp_labels: {severity: critical, job: kv}
            exp_annotations:
              summary: "The cluster and the one that it is told to follow may both be primaries"
              runbook_url: docs/reference/alerts.md#miruvortwoprimaries

  - name: a tenant fills up, and loses its leader
    interval: 1m
    input_series:
      - {series: 'miruvor_tenant_bytes{job="kv",tenant="a"}', values: "50x20 90x20"}
      - {series: 'miruvor_tenant_quota_bytes{job="kv",tenant="a"}', values: "100x41"}
      - {series: 'miruvor_tenant_no_space{job="kv",tenant="a"}', values: "0x20 1x20"}
      - {series: 'miruvor_tenant_leading{job="kv",tenant="a"}', values: "1x20 0x20"}
    alert_rule_test:
      - {eval_time: 20m, alertname: MiruvorTenantWithoutLeader}
      - eval_time: 40m
        alertname: MiruvorTenantWithoutLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: kv, tenant: a}
            exp_annotations:
              summary: "Tenant a has no leader"
              runbook_url: docs/reference/alerts.md#miruvortenantwithoutleader
      - {eval_time: 20m, alertname: MiruvorTenantNearQuota}
      - eval_time: 40m
        alertname: MiruvorTenantNearQuota
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, tenant: a}
            exp_annotations:
              summary: "Tenant a is near its quota"
              runbook_url: docs/reference/alerts.md#miruvortenantnearquota
      - {eval_time: 20m, alertname: MiruvorTenantNoSpace}
      - eval_time: 40m
        alertname: MiruvorTenantNoSpace
        exp_alerts:
          - exp_labels: {severity: critical, job: kv, tenant: a}
            exp_annotations:
              summary: "Tenant a refuses puts: it or a node of it is full"
              runbook_url: docs/reference/alerts.md#miruvortenantnospace

  - name: two releases of one name
    interval: 1m
    input_series:
      - {series: 'miruvor_shard_leading{job="kv",namespace="prod",instance="n",shard="1"}', values: "0x30"}
      - {series: 'miruvor_shard_leading{job="kv",namespace="staging",instance="n",shard="1"}', values: "1x30"}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing", alertname!="MiruvorNodeDown"}
        eval_time: 20m
        exp_samples:
          - labels: 'ALERTS{alertstate="firing",alertname="MiruvorShardWithoutLeader",severity="critical",job="kv",namespace="prod",shard="1"}'
            value: 1

  - name: two clusters in one job
    interval: 1m
    input_series:
      - {series: 'miruvor_cluster_info{job="kv",instance="a",cluster_id="1"}', values: "1x30"}
      - {series: 'miruvor_cluster_info{job="kv",instance="b",cluster_id="2"}', values: "1x30"}
      - {series: 'miruvor_shard_leading{job="kv",instance="a",shard="1"}', values: "0x30"}
      - {series: 'miruvor_shard_leading{job="kv",instance="b",shard="1"}', values: "1x30"}
      - {series: 'miruvor_backup_time_seconds{job="kv",instance="a"}', values: "0+60x30"}
      - {series: 'miruvor_backup_time_seconds{job="kv",instance="b"}', values: "0x30"}
      - {series: 'miruvor_backup_interval_seconds{job="kv",instance="a"}', values: "60x30"}
      - {series: 'miruvor_backup_interval_seconds{job="kv",instance="b"}', values: "60x30"}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing", alertname!="MiruvorNodeDown"}
        eval_time: 25m
        exp_samples:
          - labels: 'ALERTS{alertstate="firing",alertname="MiruvorShardWithoutLeader",severity="critical",job="kv",cluster_id="1",shard="1"}'
            value: 1
          - labels: 'ALERTS{alertstate="firing",alertname="MiruvorBackupMissing",severity="warning",job="kv",cluster_id="2"}'
            value: 1

  - name: an upgrade in which the leader is the last to report its cluster
    interval: 1m
    input_series:
      - {series: 'miruvor_cluster_info{job="kv",instance="a",cluster_id="1"}', values: "_x5 1x25"}
      - {series: 'miruvor_cluster_info{job="kv",instance="b",cluster_id="1"}', values: "_x20 1x10"}
      - {series: 'miruvor_shard_leading{job="kv",instance="a",shard="1"}', values: "0x30"}
      - {series: 'miruvor_shard_leading{job="kv",instance="b",shard="1"}', values: "1x30"}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing", alertname!="MiruvorNodeDown"}
        eval_time: 15m
      - expr: ALERTS{alertstate="firing", alertname!="MiruvorNodeDown"}
        eval_time: 28m

  - name: one of two clusters in a job is down for over a day
    interval: 5m
    input_series:
      - {series: 'miruvor_cluster_info{job="kv",instance="a",cluster_id="1"}', values: "1 stale"}
      - {series: 'miruvor_cluster_info{job="kv",instance="b",cluster_id="2"}', values: "1x300"}
      - {series: 'up{job="kv",instance="a"}', values: "1 0x300"}
      - {series: 'up{job="kv",instance="b"}', values: "1x300"}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing", alertname!="MiruvorNodeDown"}
        eval_time: 10m
        exp_samples:
          - labels: 'ALERTS{alertstate="firing",alertname="MiruvorClusterDown",severity="critical",job="kv",cluster_id="1"}'
            value: 1
      - expr: ALERTS{alertstate="firing", alertname!="MiruvorNodeDown"}
        eval_time: 25h
        exp_samples:
          - labels: 'ALERTS{alertstate="firing",alertname="MiruvorClusterDown",severity="critical",job="kv",cluster_id="1"}'
            value: 1

  - name: the pods vanish, and return with other addresses after a restore
    interval: 1m
    input_series:
      - {series: 'miruvor_cluster_info{job="kv",namespace="prod",pod="p",instance="a",cluster_id="1"}', values: "1x5 stale"}
      - {series: 'miruvor_cluster_info{job="kv",namespace="prod",pod="p",instance="b",cluster_id="2"}', values: "_x20 1x10"}
      - {series: 'miruvor_cluster_info{job="kv",namespace="staging",pod="p",instance="c",cluster_id="3"}', values: "1x30"}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing", alertname!="MiruvorNodeDown"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertstate="firing",alertname="MiruvorClusterDown",severity="critical",job="kv",namespace="prod",cluster_id="1"}'
            value: 1
      - expr: ALERTS{alertstate="firing", alertname!="MiruvorNodeDown"}
        eval_time: 25m

  - name: Prometheus has never reached the cluster
    interval: 1m
    input_series:
      - {series: 'up{job="miruvor",instance="a"}', values: "0x10"}
      - {series: 'up{job="other",instance="b"}', values: "0x10"}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing", alertname!="MiruvorNodeDown"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertstate="firing",alertname="MiruvorClusterDown",severity="critical",job="miruvor"}'
            value: 1

  - name: certificates
    interval: 1m
    input_series:
      - {series: 'miruvor_tls_certificate_expiry_timestamp_seconds{job="kv",instance="a"}', values: "1000000x20"}
      - {series: 'miruvor_tls_certificate_due{job="kv",instance="a"}', values: "1x20"}
      - {series: 'miruvor_tls_certificate_expiry_timestamp_seconds{job="kv",instance="b"}', values: "86400x20"}
      - {series: 'miruvor_tls_certificate_due{job="kv",instance="b"}', values: "0x20"}
      - {series: 'miruvor_tls_certificate_expiry_timestamp_seconds{job="kv",instance="c"}', values: "0x20"}
      - {series: 'miruvor_tls_certificate_due{job="kv",instance="c"}', values: "1x20"}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing", alertname!="MiruvorNodeDown"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertstate="firing",alertname="MiruvorCertificateDue",severity="warning",job="kv",instance="a"}'
            value: 1
          - labels: 'ALERTS{alertstate="firing",alertname="MiruvorCertificateDue",severity="warning",job="kv",instance="c"}'
            value: 1
          - labels: 'ALERTS{alertstate="firing",alertname="MiruvorCertificateExpires",severity="critical",job="kv",instance="c"}'
            value: 1

  - name: a node fails before it knows its cluster
    interval: 1m
    input_series:
      - {series: 'miruvor_cluster_info{job="kv",instance="a",cluster_id="1"}', values: "1x20"}
      - {series: 'miruvor_storage_full{job="kv",instance="b"}', values: "0x5 stale"}
    alert_rule_test:
      - {eval_time: 15m, alertname: MiruvorClusterDown}
