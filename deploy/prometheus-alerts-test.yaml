# promtool test rules: each of these series must raise its alert, and a healthy node none.
rule_files: [prometheus-alerts.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="cairn",instance="a"}', values: '0x20'}
      - {series: 'cairn_node_ready{instance="b"}', values: '0x20'}
      - {series: 'cairn_ranges{instance="b",state="leaderless"}', values: '3x20'}
      - {series: 'cairn_ranges{instance="b",state="under_replicated"}', values: '5x20'}
      - {series: 'cairn_cluster_ranges{instance="b",state="refusing_writes"}', values: '4x20'}
      - {series: 'cairn_clock_ahead_seconds{instance="b",node="3"}', values: '-30x20'}
      - {series: 'cairn_consensus_follower_lag_entries{instance="b",node="3"}', values: '20000x20'}
      - {series: 'cairn_node_incarnation{instance="b"}', values: '1 2 3 4 5 6 7 8x14'}
      - {series: 'cairn_log_sync_duration_seconds_bucket{instance="b",le="0.065536"}', values: '0x20'}
      - {series: 'cairn_log_sync_duration_seconds_bucket{instance="b",le="0.262144"}', values: '0+100x20'}
      - {series: 'cairn_log_sync_duration_seconds_bucket{instance="b",le="+Inf"}', values: '0+100x20'}
      - {series: 'cairn_lsm_tablets{instance="b",condition="read_only"}', values: '2x20'}
      - {series: 'cairn_lsm_pending_overlap_depth_max{instance="b"}', values: '70x20'}
      - {series: 'cairn_disk_room_bytes{instance="b"}', values: '10x20'}
      - {series: 'cairn_disk_budget_bytes{instance="b"}', values: '100x20'}
      - {series: 'cairn_loop_seconds_total{instance="b",loop="range",phase="idle"}', values: '0+1x40'}
    alert_rule_test:
      - {eval_time: 15m, alertname: CairnNodeDown, exp_alerts: [{exp_labels: {severity: critical, job: cairn, instance: a}, exp_annotations: {summary: "a does not answer", action: "Start it again, or look at its log. The others carry on as long as a majority of each range's replicas is up."}}]}
      - {eval_time: 15m, alertname: CairnRangeWithoutLeader, exp_alerts: [{exp_labels: {severity: critical, instance: b, state: leaderless}, exp_annotations: {summary: "3 ranges on b know no leader: commands on their keys wait, then fail", action: "A majority of their replicas is not reachable: `cairnd range list --state leaderless` names the nodes."}}]}
      - {eval_time: 15m, alertname: CairnRangesReadOnly, exp_alerts: [{exp_labels: {severity: critical, instance: b, state: refusing_writes}, exp_annotations: {summary: "4 ranges take no writes, says b: too few of their replicas can be reached and have disk space", action: "`cairnd status` names the nodes to start and the disks that need free space."}}]}
      - {eval_time: 15m, alertname: CairnClocksDiffer, exp_alerts: [{exp_labels: {severity: warning, instance: b, node: "3"}, exp_annotations: {summary: "The clocks of node 3 and of b differ by 30 s", action: "Look after NTP on both: keys with an absolute expiry (EXPIREAT) go by these clocks."}}]}
      - {eval_time: 15m, alertname: CairnFollowerLags, exp_alerts: [{exp_labels: {severity: warning, instance: b, node: "3"}, exp_annotations: {summary: "Node 3 is 20000 entries behind b", action: "Its disk or network is too slow, or it is receiving a snapshot: `cairnd job list` on the leader."}}]}
      - {eval_time: 15m, alertname: CairnBackgroundWorkFails, exp_alerts: [{exp_labels: {severity: warning, instance: b, condition: read_only}, exp_annotations: {summary: "2 replicas on b are read_only", action: "`cairnd storage levels` there says why: mostly a full or failing disk. It is tried again at least once a minute."}}]}
      - {eval_time: 18m, alertname: CairnCompactionsLag, exp_alerts: [{exp_labels: {severity: warning, instance: b}, exp_annotations: {summary: "Compactions on b do not keep up with its writes", action: "Reads get slower and the disk fuller: `cairnd storage levels` there shows where. Spread the writes, or choose a strategy that writes less."}}]}
      - {eval_time: 15m, alertname: CairnDiskFilling, exp_alerts: [{exp_labels: {severity: warning, instance: b}, exp_annotations: {summary: "10% of the disk of b is left for writes", action: "Free disk space before writes are refused."}}]}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 18m, exp_samples: [{labels: '{}', value: 13}]}
  - interval: 1m
    input_series:
      - {series: 'up{job="cairn",instance="a"}', values: '1x40'}
      - {series: 'cairn_node_ready{instance="a"}', values: '1x40'}
      - {series: 'cairn_ranges{instance="a",state="leaderless"}', values: '0x40'}
      - {series: 'cairn_ranges{instance="a",state="damaged"}', values: '0x40'}
      - {series: 'cairn_ranges{instance="a",state="under_replicated"}', values: '0 5 5 0x37'}
      - {series: 'cairn_cluster_ranges{instance="a",state="refusing_writes"}', values: '0x40'}
      - {series: 'cairn_clock_ahead_seconds{instance="a",node="2"}', values: '0.002x40'}
      - {series: 'cairn_consensus_follower_lag_entries{instance="a",node="2"}', values: '12x40'}
      - {series: 'cairn_consensus_leader_changes_total{instance="a"}', values: '0 6 6 17x37'}
      - {series: 'cairn_node_incarnation{instance="a"}', values: '1x20 2x19'}
      - {series: 'cairn_log_sync_duration_seconds_bucket{instance="a",le="0.000512"}', values: '0+1000x40'}
      - {series: 'cairn_log_sync_duration_seconds_bucket{instance="a",le="+Inf"}', values: '0+1001x40'}
      - {series: 'cairn_writes_flow{instance="a"}', values: '1x40'}
      - {series: 'cairn_disk_has_room{instance="a"}', values: '1x40'}
      - {series: 'cairn_lsm_tablets{instance="a",condition="ok"}', values: '5x40'}
      - {series: 'cairn_lsm_tablets{instance="a",condition="retrying"}', values: '0 1 0x38'}
      - {series: 'cairn_lsm_tablets{instance="a",condition="read_only"}', values: '0x40'}
      - {series: 'cairn_lsm_pending_overlap_depth_max{instance="a"}', values: '9 50 9x38'}
      - {series: 'cairn_lsm_pending_compaction_bytes{instance="a"}', values: '200x40'}
      - {series: 'cairn_lsm_sstable_bytes{instance="a"}', values: '100x40'}
      - {series: 'cairn_disk_room_bytes{instance="a"}', values: '50x40'}
      - {series: 'cairn_disk_budget_bytes{instance="a"}', values: '100x40'}
      - {series: 'cairn_consensus_indeterminate_total{instance="a"}', values: '0x40'}
      - {series: 'cairn_transaction_oldest_intent_seconds{instance="a"}', values: '2x37 40 0 0'}
      - {series: 'cairn_loop_seconds_total{instance="a",loop="range",phase="idle"}', values: '0+40x40'}
      - {series: 'cairn_admin_refused_total{instance="a",reason="token"}', values: '0 1 2 2x37'}
      - {series: 'cairn_cluster_ranges{instance="c",state="at_risk"}', values: '16x40'}
      - {series: 'cairn_nodes{instance="c",state="reachable"}', values: '1x40'}
      - {series: 'cairn_nodes{instance="c",state="unreachable"}', values: '0x40'}
      - {series: 'cairn_keyspace_unavailable_total{instance="c",keyspace="carts"}', values: '7x40'}
      - {series: 'cairn_convergent_hints_total{instance="c",event="dropped"}', values: '0x40'}
      - {series: 'cairn_zone_reachable_nodes{instance="c",zone="west"}', values: '1x40'}
      - {series: 'cairn_jobs{instance="c",state="blocked"}', values: '0 1 1 0x37'}
      - {series: 'cairn_status_messages{instance="c",name="link_slow"}', values: '0x36 1 0 0 0'}
      - {series: 'cairn_status_messages{instance="c",name="backup_failing"}', values: '0x30 1x6 0 0'}
      - {series: 'cairn_jobs{instance="c",state="running"}', values: '1x40'}
      - {series: 'cairn_consensus_snapshot_bytes_total{instance="c",direction="out"}', values: '0+1000x40'}
      - {series: 'cairn_tls_expiry_seconds{instance="c",use="peer",certificate="node"}', values: '1300000-60x40'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 38m, exp_samples: []}
  - interval: 1m
    input_series:
      - {series: 'up{job="cairn",instance="c"}', values: '1x50'}
      - {series: 'cairn_cluster_ranges{instance="c",state="at_risk"}', values: '16x50'}
      - {series: 'cairn_nodes{instance="c",state="reachable"}', values: '2x50'}
      - {series: 'cairn_nodes{instance="c",state="unreachable"}', values: '1x50'}
      - {series: 'cairn_keyspace_unavailable_total{instance="c",keyspace="carts"}', values: '0+3x50'}
      - {series: 'cairn_convergent_hints_total{instance="c",event="dropped"}', values: '0+9x50'}
      - {series: 'cairn_zone_reachable_nodes{instance="c",zone="west"}', values: '0x50'}
      - {series: 'cairn_jobs{instance="c",state="blocked"}', values: '1x50'}
      - {series: 'cairn_jobs{instance="c",state="running"}', values: '1x50'}
      - {series: 'cairn_consensus_snapshot_bytes_total{instance="c",direction="out"}', values: '5x50'}
      - {series: 'cairn_transaction_oldest_intent_seconds{instance="c"}', values: '0+60x50'}
      - {series: 'cairn_jobs_progress{instance="c"}', values: '7x50'}
      - {series: 'cairn_status_messages{instance="c",name="link_slow"}', values: '0x39 1 0 1 0 1 0 1'}
      - {series: 'cairn_status_messages{instance="c",name="feed_lags"}', values: '0x40 1x10'}
      - {series: 'cairn_status_messages{instance="c",name="standby_lags"}', values: '0x40 1x10'}
      - {series: 'cairn_status_messages{instance="c",name="primary_zone_unmet"}', values: '1x50'}
      - {series: 'cairn_status_messages{instance="c",name="feed_gap"}', values: '0x44 1x5'}
      - {series: 'cairn_status_messages{instance="c",name="import_blocks_writes"}', values: '0x40 1x10'}
      - {series: 'cairn_backup_stores_overdue{instance="c"}', values: '1x50'}
      - {series: 'cairn_status_messages{instance="c",name="backup_incomplete"}', values: '0x25 1x25'}
      - {series: 'cairn_status_messages{instance="c",name="backup_corrupt"}', values: '0x25 1x25'}
      - {series: 'cairn_status_messages{instance="c",name="backup_retention_failing"}', values: '0x25 1x25'}
      - {series: 'cairn_tls_expiry_seconds{instance="c",use="peer",certificate="node"}', values: '1210000-60x50'}
      - {series: 'cairn_tls_expiry_seconds{instance="c",use="client",certificate="node"}', values: '1210000-60x50'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 45m
        exp_samples:
          - {labels: '{alertname="CairnNextFailureStopsWrites"}', value: 1}
          - {labels: '{alertname="CairnLastingFault"}', value: 1}
          - {labels: '{alertname="CairnQuorumNotReached"}', value: 1}
          - {labels: '{alertname="CairnHintsDropped"}', value: 1}
          - {labels: '{alertname="CairnSiteUnreachable"}', value: 1}
          - {labels: '{alertname="CairnJobBlocked"}', value: 1}
          - {labels: '{alertname="CairnJobStuck"}', value: 1}
          - {labels: '{alertname="CairnIntentsStay"}', value: 1}
          - {labels: '{alertname="CairnFeedLags"}', value: 1}
          - {labels: '{alertname="CairnStandbyLags"}', value: 1}
          - {labels: '{alertname="CairnPrimaryZoneUnmet"}', value: 1}
          - {labels: '{alertname="CairnFeedGap"}', value: 1}
          - {labels: '{alertname="CairnWritesBlocked"}', value: 1}
          - {labels: '{alertname="CairnBackupTooOld"}', value: 1}
          - {labels: '{alertname="CairnBackupIncomplete"}', value: 1}
          - {labels: '{alertname="CairnBackupCorrupt"}', value: 1}
          - {labels: '{alertname="CairnBackupRetentionFails"}', value: 1}
          - {labels: '{alertname="CairnCertificateExpires"}', value: 1}
  # All pods of one cluster vanish, and then those of the other. In a third one, a pod is replaced.
  - interval: 1m
    input_series:
      - {series: 'up{job="cairn",namespace="shop",instance="a"}', values: '1x2 stale'}
      - {series: 'up{job="cairn",namespace="mail",instance="b"}', values: '1x12 stale'}
      - {series: 'up{job="cairn",namespace="blog",instance="c"}', values: '1x2 stale'}
      - {series: 'up{job="cairn",namespace="blog",instance="d"}', values: '_x5 1x30'}
    promql_expr_test:
      - {expr: 'count by (namespace) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: [{labels: '{namespace="shop"}', value: 1}]}
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{}', value: 2}]}
  # Prometheus has never seen a node.
  - interval: 1m
    input_series:
      - {series: 'up{job="other"}', values: '1x10'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [{labels: '{alertname="CairnNoNodes"}', value: 1}]}
