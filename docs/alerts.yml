# Prometheus alerting rules for nodes that are scraped in a job named "starling".
# `findings` lists the codes that `starling status` may show meanwhile, with the nodes and the remedy.
# reference/findings.md explains them.
# Clusters are told apart by the labels job, namespace, service and cluster, whichever their targets have.
groups:
  - name: starling
    rules:
      - alert: NodeDown
        expr: up{job="starling"} == 0
        for: 1m
        annotations: {findings: no-answer node-failed}
      - alert: ClusterDown  # some slots are not served, or the node is in a minority partition
        expr: redis_cluster_state == 0
        for: 30s
        annotations: {findings: no-majority no-successor partitioned node-keys-changed keys-without-cluster slots-unassigned not-joined older-release}
      - alert: SlotsNotServed  # also with cluster-require-full-coverage no
        expr: redis_cluster_slots_ok < 16384
        for: 1m
        annotations: {findings: no-majority no-successor slots-unassigned slots-unserved}
      - alert: FailoverBlocked  # the label `cause` says why
        expr: starling_failover_blocked == 1
        for: 1m
        annotations: {findings: no-successor waiting-for-replica}
      - alert: WritesRefused  # the label `cause` says why
        expr: starling_writes_refused == 1
        for: 1m
        annotations: {findings: too-few-replicas out-of-memory import-interrupted writes-await-sync}
      - alert: NodeIdInUse  # the node runs on a copy of another node's directory
        expr: starling_node_id_in_use == 1
        annotations: {findings: id-in-use}
      - alert: NodeNotReady  # /ready gives the reason
        expr: starling_ready == 0
        for: 15m
        annotations: {findings: not-joined not-ready replica-syncing}
      - alert: MemberFailed  # a majority marked a node as FAIL, and it has not come back
        expr: max by (job, namespace, service, cluster) (starling_members{state="fail"}) > 0
        for: 5m
        annotations: {findings: node-failed older-release open-bus}
      - alert: PrimaryWithoutReplica  # its slots would become unavailable if it died
        expr: >
          redis_connected_slaves == 0
          and on (job, namespace, service, cluster, instance) redis_instance_info{role="master"}
          unless on (job, namespace, service, cluster, instance) starling_autopilot_is_spare == 1
        for: 5m
      - alert: OneInSyncCopy  # no replica could take over; delete this rule if the cluster has no replicas
        expr: starling_only_in_sync_copy == 1
        for: 5m
        annotations: {findings: one-in-sync-copy}
      - alert: WritesLost  # the only in-sync copy returned without its data
        expr: starling_lost_writes_age_seconds < 86400
        annotations: {findings: writes-lost}
      - alert: NoVoterMayFail  # one more failure would stop a cluster of one or two shards
        expr: 2 * (starling_voters_reachable - 1) <= starling_voters
        for: 5m
        annotations: {findings: no-extra-voter}
      - alert: ClientsFindNoPrimary  # connections to standalone-port get MASTERDOWN
        expr: increase(starling_relay_wait_timeouts_total[5m]) > 0
      - alert: AutopilotStuck  # `starling status` gives the reason
        expr: >
          max by (job, namespace, service, cluster, state)
          (starling_autopilot_state{state=~"founding|no-coordinator|waiting"}) == 1
        for: 15m
        annotations: {findings: autopilot-waiting not-joined}
      - alert: AutopilotPaused  # failed nodes are not replaced
        expr: max by (job, namespace, service, cluster) (starling_autopilot_state{state="paused"}) == 1
        for: 1h
        annotations: {findings: autopilot-paused}
      - alert: AutopilotStepsFailing  # `starling events` gives the errors
        expr: >
          sum by (job, namespace, service, cluster) (increase(starling_autopilot_steps_total{outcome="failed"}[30m])) > 3
      - alert: AutopilotWarning  # such as a shard within one zone, or a seed of another cluster
        expr: max by (job, namespace, service, cluster) (starling_autopilot_warnings) > 0
        for: 30m
        annotations: {findings: autopilot-warning}
      - alert: ReplicaLinkDown
        expr: redis_master_link_up == 0
        for: 1m
        annotations: {findings: replica-refused replication-blocked sync-failing replica-syncing}
      - alert: ReplicaSilent  # a link whose packets are dropped stays up until repl-timeout
        expr: redis_connected_slave_lag_seconds > 10
        annotations: {findings: replication-blocked}
      - alert: MemoryNearlyFull
        expr: redis_memory_used_bytes / (redis_memory_max_bytes > 0) > 0.9
        for: 5m
      - alert: IndexBuildSlow  # queries that need the index wait or time out
        expr: starling_search_build_seconds > 900
        annotations: {findings: index-building}
      - alert: IndexingFailures  # searches miss some documents; FT.INFO gives the last error and its key
        # A restart or a full sync counts old failures again, so this leaves out the nodes that have just
        # started or rebuilt their indexes, and those that were replicas.
        expr: >
          increase(starling_search_indexing_failures_total[5m]) > 0
          unless on (job, namespace, service, cluster, instance) redis_uptime_in_seconds < 600
          unless on (job, namespace, service, cluster, instance) max_over_time(starling_search_indexes_loading[5m]) > 0
          unless on (job, namespace, service, cluster, instance) count_over_time(redis_master_link_up[5m])
        annotations: {findings: indexing-failures}
      - alert: ConnectionsRejected
        expr: increase(redis_rejected_connections_total[5m]) > 0
      - alert: PersistenceFailing
        expr: >-
          redis_rdb_last_bgsave_status == 0 or redis_aof_last_write_status == 0
          or (redis_aof_last_bgrewrite_status == 0 and redis_aof_enabled == 1)
      - alert: ArchiveBehind  # the archiver has died, or cannot reach the storage or a shard
        # Each primary is compared with its own limit, so a healthy cluster never hides another one.
        expr: >
          max by (job, namespace, service, cluster) (
            starling_archive_lag_seconds > starling_archive_max_lag_seconds
            unless on (job, namespace, service, cluster, instance) redis_master_link_up
            unless on (job, namespace, service, cluster, instance) starling_autopilot_is_spare == 1
          )
        for: 1m
        annotations: {findings: archive-behind}
      - alert: NodeSick
        expr: starling_node_sick == 1
        annotations: {findings: sick-primary sick-node}
      - alert: SettingsNotStored
        expr: starling_unstored_settings > 0
        for: 5m
      - alert: CertificateRefused  # the node keeps its previous one; `starling check` says why
        expr: starling_tls_reload_failed == 1
        for: 5m
        annotations: {findings: certificate-refused}
      - alert: BackgroundErrors  # search the log for "Unhandled error in"
        expr: increase(starling_background_errors_total[5m]) > 0
      - alert: ClusterConfigNotSaved  # the node cannot vote
        expr: starling_cluster_config_save_status == 0
      - alert: EventLoopLag  # a slow command, or too little CPU
        expr: starling_loop_lag_seconds > 0.5
        for: 1m
      - alert: ClusterViewsDiffer  # gossip is not getting through: look for a firewall between nodes
        expr: rate(starling_gossip_view_mismatch_seconds_total[5m]) > 0.5
        for: 10m
        annotations: {findings: views-differ bus-unreachable}
      - alert: UnauthenticatedBusTraffic  # an outside host, or a node with a different cluster-secret
        expr: rate(starling_bus_frames_unauthenticated_total[5m]) > 0
        for: 5m
