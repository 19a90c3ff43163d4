groups:
  - name: cairn
    rules:
      - alert: CairnNodeDown
        expr: up{job="cairn"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: "Start it again, or look at its log. The others carry on as long as a majority of each range's replicas is up."
      # A pod that is deleted or cannot be scheduled is no target, so its `up` ends instead of becoming 0. The first part
      # notices one cluster among several.
      - alert: CairnNoNodes
        expr: >-
          (group by (job, namespace) (max_over_time(up{job="cairn"}[1d])) unless on (job, namespace) up{job="cairn"})
          or on (job) absent(up{job="cairn"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus finds no node of Cairn{{ with $labels.namespace }} in {{ . }}{{ end }}"
          action: "See whether the pods exist and can be scheduled. If they run, check the scrape configuration."
      - alert: CairnNodeNotReady
        expr: cairn_node_ready == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is up and not ready"
          action: "GET /readyz says what is missing."
      - alert: CairnRangeWithoutLeader
        expr: cairn_ranges{state="leaderless"} > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} ranges on {{ $labels.instance }} know no leader: commands on their keys wait, then fail"
          action: "A majority of their replicas is not reachable: `cairnd range list --state leaderless` names the nodes."
      - alert: CairnReplicaDamaged
        expr: cairn_ranges{state="damaged"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} are corrupt and have stopped serving"
          action: "A replica with corrupt files is repaired automatically from its leader. Check the disk. `cairnd storage levels` on that node says what and where."
      - alert: CairnUnderReplicated
        expr: cairn_ranges{state="under_replicated"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} ranges led by {{ $labels.instance }} have lacked a healthy replica for ten minutes"
          action: "`cairnd status` says why and on which node. The next failure may stop these ranges."
      - alert: CairnRangesReadOnly
        expr: cairn_cluster_ranges{state="refusing_writes"} > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} ranges take no writes, says {{ $labels.instance }}: too few of their replicas can be reached and have disk space"
          action: "`cairnd status` names the nodes to start and the disks that need free space."
      - alert: CairnNextFailureStopsWrites
        expr: cairn_cluster_ranges{state="at_risk"} > 0 and on (instance) sum by (instance) (cairn_nodes) >= 3
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The loss of one more node ends the writes of {{ $value }} ranges, says {{ $labels.instance }}"
          action: "cairnd status names the nodes that the quorums depend on."
      - alert: CairnLastingFault
        # Such a message may come and go, as on a link that loses packets.
        expr: avg_over_time(cairn_status_messages{name=~"node_slow|link_slow|link_broken|node_cut_off|node_rejects|node_restarts|commands_fail|range_stuck|forwards_wait|connection_blocked"}[2m]) > 0.3
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The status of {{ $labels.instance }} keeps saying {{ $labels.name }}"
          action: "`cairnd status` there names the node or the link, and what to do."
      - alert: CairnKeyspaceFull
        expr: max by (job) (cairn_status_messages{name="keyspace_full"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A keyspace is at its size limit, and refuses writes with OOM"
          action: "`cairnd status` names it. Delete keys, raise its limit, or let it evict."
      - alert: CairnWritesBlocked
        expr: max by (job, name) (cairn_status_messages{name=~"import_blocks_writes|restore_blocks_writes|keyspace_partial|prefix_rule_pending|clients_paused"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Clients cannot write, and the status says {{ $labels.name }}"
          action: "`cairnd status` names the keyspaces or nodes, and the command that ends it."
      - alert: CairnStandbyLags
        expr: max by (job) (cairn_status_messages{name="standby_lags"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The standby zone is behind, so promoting it would lose writes"
          action: "`cairnd status` says how far. Check its nodes, and the link between the zones."
      - alert: CairnPrimaryZoneUnmet
        expr: max by (job) (cairn_status_messages{name="primary_zone_unmet"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The primary or the standby zone has too few replicas of some ranges"
          action: "`cairnd status` names the zone. Add nodes or disk space there."
      - alert: CairnFeedLags
        expr: max by (job) (cairn_status_messages{name="feed_lags"}) > 0
        for: 15s
        labels: {severity: warning}
        annotations:
          summary: "Changes wait for the stream of a feed, and if it is broken, a queue above 64 MiB is dropped"
          action: "`cairnd status` names the keyspace and the error."
      - alert: CairnFeedGap
        expr: max by (job) (cairn_status_messages{name="feed_gap"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "A feed has dropped changes, so its readers have to scan again"
          action: "`cairnd status` names the keyspace. Repair the range of its stream, or narrow the feed."
      - alert: CairnMemoryRefused
        expr: increase(cairn_memory_refusals_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "memory.budget of {{ $labels.instance }} had no memory left for {{ $labels.subsystem }}: commands got OOM, or clients were disconnected"
          action: "cairn_memory_bytes shows what takes the memory. Raise memory.budget, or ask for less at once."
      - alert: CairnQuorumNotReached
        expr: increase(cairn_keyspace_unavailable_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "Commands on the keyspace {{ $labels.keyspace }} find no quorum through {{ $labels.instance }}"
          action: "Fewer replicas answer than its read_quorum or write_quorum: cairnd status names the nodes."
      - alert: CairnHintsDropped
        expr: increase(cairn_convergent_hints_total{event="dropped"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no space for more hints"
          action: "A replica has been away for long. Start or replace its node; anti-entropy then brings what it lacks."
      - alert: CairnSiteUnreachable
        expr: cairn_zone_reachable_nodes{zone!=""} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reaches no node of the zone {{ $labels.zone }}"
          action: "The site is down or unreachable. Keyspaces with the consensus sites take writes on both sides, and differ until it is back."
      - alert: CairnJobBlocked
        expr: cairn_jobs{state="blocked"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} jobs are blocked, says {{ $labels.instance }}"
          action: "cairnd job list says what blocks them; cairnd job cancel cancels one."
      - alert: CairnJobStuck
        expr: >-
          cairn_jobs{state="running"} > 0
          and on () sum(increase(cairn_consensus_snapshot_bytes_total[10m])) == 0
          unless on (instance) changes(cairn_jobs_progress[10m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} jobs have run for half an hour and no data moves, says {{ $labels.instance }}"
          action: "cairnd job list shows them; cairnd job cancel cancels one."
      - alert: CairnClocksDiffer
        expr: abs(cairn_clock_ahead_seconds) > 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The clocks of node {{ $labels.node }} and of {{ $labels.instance }} differ by {{ $value | humanize }} s"
          action: "Look after NTP on both: keys with an absolute expiry (EXPIREAT) go by these clocks."
      - alert: CairnFollowerLags
        expr: cairn_consensus_follower_lag_entries > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} is {{ $value }} entries behind {{ $labels.instance }}"
          action: "Its disk or network is too slow, or it is receiving a snapshot: `cairnd job list` on the leader."
      - alert: CairnLeadersMove
        expr: rate(cairn_consensus_leader_changes_total[10m]) * 600 > 50
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} became leader {{ $value | humanize }} times in ten minutes"
          action: "Nodes lose sight of each other: look at cairn_peer_disconnects_total, at the network, at stalls."
      - alert: CairnRestarts
        expr: changes(cairn_node_incarnation[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has been started {{ $value }} times within half an hour"
          action: "The last lines of its log before each start say why it ended."
      - alert: CairnSyncSlow
        expr: histogram_quantile(0.99, rate(cairn_log_sync_duration_seconds_bucket[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "1 of 100 durable writes on {{ $labels.instance }} takes longer than {{ $value | humanizeDuration }}"
          action: "Each acknowledged write waits for that: look for other users of the disk, or try log.writer: thread."
      - alert: CairnWritesStall
        expr: cairn_writes_flow == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Writes on {{ $labels.instance }} wait for memtables to be flushed"
          action: "The disk is slower than the writes. More storage.memtable_budget_bytes only delays it."
      - alert: CairnDiskFull
        expr: cairn_disk_has_room == 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} takes no writes: no space left"
          action: "Delete keys, or free space on the file system of data_dir; the node resumes automatically. Other nodes lead its ranges meanwhile; with one more failure these take no writes."
      - alert: CairnBackgroundWorkFails
        expr: sum by (instance, condition) (cairn_lsm_tablets{condition=~"retrying|read_only"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} replicas on {{ $labels.instance }} are {{ $labels.condition }}"
          action: "`cairnd storage levels` there says why: mostly a full or failing disk. It is tried again at least once a minute."
      - alert: CairnCompactionsLag
        expr: cairn_lsm_pending_overlap_depth_max > 40 or cairn_lsm_pending_compaction_bytes > 2 * cairn_lsm_sstable_bytes
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Compactions on {{ $labels.instance }} do not keep up with its writes"
          action: "Reads get slower and the disk fuller: `cairnd storage levels` there shows where. Spread the writes, or choose a strategy that writes less."
      - alert: CairnDiskFilling
        expr: cairn_disk_room_bytes / cairn_disk_budget_bytes < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the disk of {{ $labels.instance }} is left for writes"
          action: "Free disk space before writes are refused."
      - alert: CairnOutcomesUnknown
        expr: increase(cairn_consensus_indeterminate_total[10m]) > 0 or increase(cairn_resp_forward_lost_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} commands on {{ $labels.instance }} were answered INDETERMINATE in ten minutes"
          action: "Leaders were lost with writes under way; applications must find out whether those took effect."
      - alert: CairnIntentsStay
        expr: cairn_transaction_oldest_intent_seconds > 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A transaction has locked keys on {{ $labels.instance }} for {{ $value | humanizeDuration }}"
          action: "The range that decides it does not answer: `cairnd status` names the nodes to start. `cairnd transactions` shows the keys that commands wait for."
      - alert: CairnBackupsFail
        expr: max by (job) (cairn_status_messages{name="backup_failing"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A scheduled backup has failed, and no further attempt has succeeded"
          action: "`cairnd backup status` says why, and `cairnd backup create` tries now."
      - alert: CairnBackupIncomplete
        expr: max by (job) (cairn_status_messages{name="backup_incomplete"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The newest backup lacks keys, or may lack recent writes"
          action: "`cairnd status` says what is missing. Bring the nodes back or repair the keys, and run `cairnd backup create`."
      - alert: CairnBackupCorrupt
        expr: max by (job) (cairn_status_messages{name="backup_corrupt"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A verification or restore has found the newest backup corrupt"
          action: "Run `cairnd backup create`, which writes the corrupt chunks again, and check the store."
      - alert: CairnBackupRetentionFails
        expr: max by (job) (cairn_status_messages{name="backup_retention_failing"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Expired backups cannot be deleted, so the store keeps growing"
          action: "`cairnd status` gives the store's reason. Allow deletions, or keep backups longer than the bucket's lock."
      - alert: CairnBackupTooOld
        expr: max by (job) (cairn_backup_stores_overdue) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last good backup is older than twice the period of its schedule"
          action: "`cairnd backup status` says why the last jobs have failed, and `cairnd backup create` tries now."
      - alert: CairnLoopBusy
        expr: 1 - rate(cairn_loop_seconds_total{loop="range",phase="idle"}[5m]) > 0.95
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The range loop of {{ $labels.instance }} is {{ $value | humanizePercentage }} busy"
          action: "It is at its limit: `cairnd node profile` shows with what. Spread the clients over all nodes."
      - alert: CairnAdminRefused
        expr: increase(cairn_admin_refused_total[10m]) > 20
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refused {{ $value | humanize }} admin requests ({{ $labels.reason }}) in ten minutes"
          action: "Somebody asks with a wrong token, name or origin."
      - alert: CairnCertificateExpires
        expr: min by (instance, certificate) (cairn_tls_expiry_seconds) < 14 * 24 * 3600
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate on {{ $labels.instance }} ends in {{ $value | humanizeDuration }}"
          action: "Replace it: `cairnd status` names the file. The node loads the new one without a restart."
