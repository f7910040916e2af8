# Prometheus rules for Ringlane. They expect one job per cluster, with "ringlane" in its name.
groups:
  - name: ringlane
    rules:
      # A group's coordinator and a partition's replicas may be on different brokers.
      # Deleted records do not count: a log start above the group's offset takes its place.
      - record: group_topic:ringlane_lag_records:sum
        expr: |
          sum by (job, group, topic) (clamp_min(
            max by (job, topic, partition) (ringlane_partition_end_offset)
            - on (job, topic, partition) group_right
            max by (job, group, topic, partition) (
              max by (job, topic, partition) (ringlane_partition_start_offset)
              > on (job, topic, partition) group_right ringlane_group_offset
              or ringlane_group_offset
            ),
            0
          ))

      - alert: RinglaneBrokerDown
        expr: up{job=~".*ringlane.*"} == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not serve metrics."
          description: "It is down, unreachable or still recovering. Its /ready says which."

      # A pod that is pending or gone has no target, so its `up` ends instead of becoming 0.
      - alert: RinglaneBrokersMissing
        expr: max by (job) (ringlane_brokers{state="fenced"}) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} registered brokers are down."
          description: "Start them, or run `ringlane cluster decommission` for those that are gone."

      - alert: RinglaneClusterMissing
        expr: |
          group by (job) (last_over_time(ringlane_healthy[1d]))
          unless group by (job) (ringlane_healthy)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "No broker of {{ $labels.job }} serves metrics."
          description: "Start the brokers. This alert ends a day after their last metrics."

      - alert: RinglaneVotersDown
        expr: max by (job) (ringlane_health_faults{kind="voter_down"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} voters of the controller quorum are down."
          description: "Another failure may end the majority. `ringlane cluster status` names them."

      - alert: RinglaneFollowersLag
        expr: max by (job) (ringlane_health_faults{kind="lagging"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Replicas on {{ $value }} brokers lag behind the commits."
          description: "A restart must wait for them. `ringlane cluster status` names the brokers."

      - alert: RinglaneUnhealthy
        expr: ringlane_healthy == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} fails its health check."
          description: "Its /health names the cause."

      - alert: RinglaneNoActiveController
        expr: sum by (job) (ringlane_active_controller) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No controller is active."
          description: >-
            Leaders cannot be elected, and metadata cannot change. Start a majority of the
            controllers.

      - alert: RinglanePartitionsOffline
        expr: max by (job) (ringlane_partitions_without_leader) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions have no leader."
          description: "Start the brokers that hold them. `ringlane cluster status` lists them."

      - alert: RinglanePartitionsNotServed
        expr: ringlane_health_faults{kind="faulty_leader"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} leads partitions that it cannot serve."
          description: >-
            Their logs are offline or damaged, their disk is full or hangs, or they may lack
            records after a crash. `ringlane cluster status` has the cause.

      - alert: RinglaneBelowMinIsr
        expr: sum by (job) (ringlane_partitions_below_min_isr) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions reject acks=all."
          description: "Too few replicas are in sync. `ringlane cluster status` lists them."

      - alert: RinglaneReplicasOutOfSync
        expr: sum by (job) (ringlane_replicas_out_of_sync) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} replicas are out of sync."
          description: >-
            Unless they are being moved, another failure may make their partitions unavailable.

      - alert: RinglaneBrokersUnreachable
        expr: ringlane_brokers_unreachable > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $value }} live brokers."
          description: "Check the network and advertised.listeners."

      - alert: RinglaneDiskFailed
        expr: ringlane_log_directory_online == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.directory }} on {{ $labels.instance }} is offline."
          description: "The broker's log has the I/O error. Repair or replace the disk."

      - alert: RinglaneDiskAlmostFull
        expr: ringlane_volume_free_bytes / ringlane_volume_bytes < 0.1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.directory }} on {{ $labels.instance }} is over 90 % full."
          description: "A full disk rejects writes. Lower retention, rebalance, or add space."

      - alert: RinglaneDiskFillingUp
        expr: |
          predict_linear(ringlane_volume_free_bytes[1h], 6 * 3600) < 0
          and ringlane_volume_free_bytes / ringlane_volume_bytes < 0.4
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.directory }} on {{ $labels.instance }} fills within 6 hours."
          description: "Lower retention, rebalance, or add space."

      - alert: RinglaneReplicasFaulty
        expr: ringlane_replicas_faulty > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $labels.fault }} replicas."
          description: "The broker's log says why it cannot repair them."

      - alert: RinglaneCoreSaturated
        # Under a CPU quota, no shard may reach a whole core.
        expr: >-
          rate(ringlane_shard_cpu_seconds_total[5m]) > 0.9
          or label_replace(
            rate(ringlane_process_cpu_seconds_total[5m]) / ringlane_cpu_quota > 0.9,
            "shard", "quota", "", "")
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Core {{ $labels.shard }} of {{ $labels.instance }} is saturated."
          description: "Run `ringlane cluster rebalance`, or add partitions or cores."

      - alert: RinglaneMemoryNearLimit
        expr: ringlane_process_memory_bytes / ringlane_memory_limit_bytes > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is near its memory limit."
          description: "Its caches have shrunk. `ringlane_memory_bytes` shows what holds the rest."

      - alert: RinglaneTransactionHangs
        expr: ringlane_partitions_with_late_transactions > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A transaction hangs on {{ $labels.instance }}."
          description: "It blocks read_committed consumers. Find it with `ringlane transaction`."

      - alert: RinglaneGroupFallsBehind
        expr: max by (job, group, topic) (ringlane_group_lag_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.group }} is over 5 minutes behind in {{ $labels.topic }}."
          description: "`ringlane group describe` names the cause. Delete a group that is unused."

      # A consumer that runs resets its offset within seconds, so this does not wait.
      - alert: RinglaneGroupLostRecords
        expr: max by (job, group, topic) (max_over_time(ringlane_group_lost_records[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.group }} has lost unread records of {{ $labels.topic }}."
          description: "Raise the retention or add consumers, or delete the group if it is unused."

      - alert: RinglaneDeadLettersPending
        expr: sum by (job, group) (ringlane_share_pending_dead_letters) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The share group {{ $labels.group }} cannot write its dead letters."
          description: "Check that its dead-letter topic exists and takes writes."

      - alert: RinglaneCertificateExpires
        expr: ringlane_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.listener }} expires within 14 days."
          description: "Replace its key store. The broker reloads it without a restart."

      - alert: RinglaneTlsReloadFails
        expr: ringlane_tls_reload_failing == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} rejects the new keys of {{ $labels.listener }}."
          description: "The old keys stay in use until a restart. The broker's log has the cause."

      - alert: RinglaneMovesBlocked
        expr: max by (job) (ringlane_balancer_blocked_replicas) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} replicas cannot leave their broker."
          description: "`ringlane cluster moves` gives the reason for each."

      - alert: RinglaneMaintenanceForgotten
        expr: max by (job) (ringlane_brokers_in_maintenance) > 0
        for: 6h
        labels: { severity: warning }
        annotations:
          summary: "Brokers have been in maintenance for 6 hours."
          description: "Rebalances are paused. `ringlane cluster status` names the brokers."

      - alert: RinglaneRemoteStoreDown
        expr: ringlane_remote_store_up == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot use the object store."
          description: >-
            Local disks fill, and old records are unreadable. The broker's log has the cause.

      - alert: RinglaneMirrorFails
        expr: |
          max by (job, mirror) (
            ringlane_mirror_stopped_partitions > 0
            or ringlane_mirror_errors > 0
            or ringlane_mirror_source_up == 0
          )
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The mirror {{ $labels.mirror }} does not follow its source."
          description: "`ringlane mirror status` names the cause."

      - alert: RinglaneLogsUncleanable
        expr: ringlane_cleaner_uncleanable_logs > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not compact {{ $value }} logs."
          description: "They grow until they are repaired. The broker's log has the cause."

      - alert: RinglaneCompactionStalls
        expr: ringlane_cleaner_seconds_since_round_max > 12 * 3600
        labels: { severity: warning }
        annotations:
          summary: "A shard of {{ $labels.instance }} has completed no compaction for 12 hours."
          description: "Check the broker's log, its disks and log.cleaner.io.max.bytes.per.second."

      - alert: RinglaneMetricsIncomplete
        expr: ringlane_rows_left_out > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} leaves {{ $value }} rows out of its metrics."
          description: "With ACLs, give the scraper a login. Otherwise delete abandoned groups."

      - alert: RinglaneLimitNear
        expr: ringlane_limit_used / ringlane_limit_max >= 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is near {{ $labels.setting }}."
          description: "Raise that setting. The broker's log says what happens at the limit."
