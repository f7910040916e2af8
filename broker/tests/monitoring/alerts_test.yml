# For `promtool test rules`. Each alert fires for the cluster "ringlane" once its time has passed,
# and not for the healthy cluster "ringlane-ok".
rule_files: [../../monitoring/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - series: up{job="ringlane",instance="a"}
        values: 0+0x40
      - series: up{job="ringlane-ok",instance="a"}
        values: 1+0x40
    alert_rule_test:
      - { alertname: RinglaneBrokerDown, eval_time: 4m }
      - alertname: RinglaneBrokerDown
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: critical, job: ringlane, instance: a }
            exp_annotations:
              summary: "a does not serve metrics."
              description: "It is down, unreachable or still recovering. Its /ready says which."

  - interval: 1m
    input_series:
      - series: ringlane_healthy{job="ringlane",instance="a"}
        values: 0+0x40
      - series: ringlane_healthy{job="ringlane-ok",instance="a"}
        values: 1+0x40
    alert_rule_test:
      - { alertname: RinglaneUnhealthy, eval_time: 4m }
      - alertname: RinglaneUnhealthy
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane, instance: a }
            exp_annotations:
              summary: "a fails its health check."
              description: "Its /health names the cause."

  - interval: 1m
    input_series:
      - series: ringlane_active_controller{job="ringlane",instance="a"}
        values: 0+0x40
      - series: ringlane_active_controller{job="ringlane-ok",instance="a"}
        values: 1+0x40
    alert_rule_test:
      - { alertname: RinglaneNoActiveController, eval_time: 0m }
      - alertname: RinglaneNoActiveController
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: critical, job: ringlane }
            exp_annotations:
              summary: "No controller is active."
              description: >-
                Leaders cannot be elected, and metadata cannot change. Start a majority of the
                controllers.

  - interval: 1m
    input_series:
      - series: ringlane_partitions_without_leader{job="ringlane",instance="a"}
        values: 2+0x40
      - series: ringlane_partitions_without_leader{job="ringlane-ok",instance="a"}
        values: 0+0x40
    alert_rule_test:
      - { alertname: RinglanePartitionsOffline, eval_time: 0m }
      - alertname: RinglanePartitionsOffline
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: critical, job: ringlane }
            exp_annotations:
              summary: "2 partitions have no leader."
              description: >-
                Start the brokers that hold them. `ringlane cluster status` lists them.

  - interval: 1m
    input_series:
      - series: ringlane_health_faults{job="ringlane",instance="a",kind="faulty_leader"}
        values: 1+0x40
      - series: ringlane_health_faults{job="ringlane-ok",instance="a",kind="faulty_leader"}
        values: 0+0x40
    alert_rule_test:
      - { alertname: RinglanePartitionsNotServed, eval_time: 0m }
      - alertname: RinglanePartitionsNotServed
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, job: ringlane, instance: a, kind: faulty_leader }
            exp_annotations:
              summary: "a leads partitions that it cannot serve."
              description: >-
                Their logs are offline or damaged, their disk is full or hangs, or they may lack
                records after a crash. `ringlane cluster status` has the cause.

  - interval: 1m
    input_series:
      - series: ringlane_partitions_below_min_isr{job="ringlane",instance="a"}
        values: 2+0x40
      - series: ringlane_partitions_below_min_isr{job="ringlane-ok",instance="a"}
        values: 0+0x40
    alert_rule_test:
      - { alertname: RinglaneBelowMinIsr, eval_time: 0m }
      - alertname: RinglaneBelowMinIsr
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: critical, job: ringlane }
            exp_annotations:
              summary: "2 partitions reject acks=all."
              description: "Too few replicas are in sync. `ringlane cluster status` lists them."

  - interval: 1m
    input_series:
      - series: ringlane_replicas_out_of_sync{job="ringlane",instance="a"}
        values: 2+0x40
      - series: ringlane_replicas_out_of_sync{job="ringlane-ok",instance="a"}
        values: 0+0x40
    alert_rule_test:
      - { alertname: RinglaneReplicasOutOfSync, eval_time: 14m }
      - alertname: RinglaneReplicasOutOfSync
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane }
            exp_annotations:
              summary: "2 replicas are out of sync."
              description: >-
                Unless they are being moved, another failure may make their partitions unavailable.

  - interval: 1m
    input_series:
      - series: ringlane_brokers_unreachable{job="ringlane",instance="a"}
        values: 2+0x40
      - series: ringlane_brokers_unreachable{job="ringlane-ok",instance="a"}
        values: 0+0x40
    alert_rule_test:
      - { alertname: RinglaneBrokersUnreachable, eval_time: 4m }
      - alertname: RinglaneBrokersUnreachable
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane, instance: a }
            exp_annotations:
              summary: "a cannot reach 2 live brokers."
              description: "Check the network and advertised.listeners."

  - interval: 1m
    input_series:
      - series: ringlane_log_directory_online{job="ringlane",instance="a",directory="/d"}
        values: 0+0x40
      - series: ringlane_log_directory_online{job="ringlane-ok",instance="a",directory="/d"}
        values: 1+0x40
    alert_rule_test:
      - { alertname: RinglaneDiskFailed, eval_time: 0m }
      - alertname: RinglaneDiskFailed
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: critical, job: ringlane, instance: a, directory: /d }
            exp_annotations:
              summary: "/d on a is offline."
              description: "The broker's log has the I/O error. Repair or replace the disk."

  - interval: 1m
    input_series:
      - series: ringlane_volume_free_bytes{job="ringlane",instance="a",directory="/d"}
        values: 9+0x40
      - series: ringlane_volume_bytes{job="ringlane",instance="a",directory="/d"}
        values: 100+0x40
      - series: ringlane_volume_free_bytes{job="ringlane-ok",instance="a",directory="/d"}
        values: 11+0x40
      - series: ringlane_volume_bytes{job="ringlane-ok",instance="a",directory="/d"}
        values: 100+0x40
    alert_rule_test:
      - { alertname: RinglaneDiskAlmostFull, eval_time: 4m }
      - alertname: RinglaneDiskAlmostFull
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: critical, job: ringlane, instance: a, directory: /d }
            exp_annotations:
              summary: "/d on a is over 90 % full."
              description: "A full disk rejects writes. Lower retention, rebalance, or add space."

  - interval: 1m
    input_series:
      - series: ringlane_volume_free_bytes{job="ringlane",instance="a",directory="/d"}
        values: 300-2x40
      - series: ringlane_volume_bytes{job="ringlane",instance="a",directory="/d"}
        values: 1000+0x40
      - series: ringlane_volume_free_bytes{job="ringlane-ok",instance="a",directory="/d"}
        values: 300+0x40
      - series: ringlane_volume_bytes{job="ringlane-ok",instance="a",directory="/d"}
        values: 1000+0x40
    alert_rule_test:
      - { alertname: RinglaneDiskFillingUp, eval_time: 29m }
      - alertname: RinglaneDiskFillingUp
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane, instance: a, directory: /d }
            exp_annotations:
              summary: "/d on a fills within 6 hours."
              description: "Lower retention, rebalance, or add space."

  - interval: 1m
    input_series:
      - series: ringlane_replicas_faulty{job="ringlane",instance="a",fault="damaged"}
        values: 2+0x40
      - series: ringlane_replicas_faulty{job="ringlane-ok",instance="a",fault="damaged"}
        values: 0+0x40
    alert_rule_test:
      - { alertname: RinglaneReplicasFaulty, eval_time: 14m }
      - alertname: RinglaneReplicasFaulty
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane, instance: a, fault: damaged }
            exp_annotations:
              summary: "a has damaged replicas."
              description: "The broker's log says why it cannot repair them."

  - interval: 1m
    input_series:
      - series: ringlane_shard_cpu_seconds_total{job="ringlane",instance="a",shard="0"}
        values: 0+58x40
      - series: ringlane_shard_cpu_seconds_total{job="ringlane-ok",instance="a",shard="0"}
        values: 0+50x40
    alert_rule_test:
      - { alertname: RinglaneCoreSaturated, eval_time: 14m }
      - alertname: RinglaneCoreSaturated
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane, instance: a, shard: "0" }
            exp_annotations:
              summary: "Core 0 of a is saturated."
              description: "Run `ringlane cluster rebalance`, or add partitions or cores."

  - interval: 1m
    input_series:
      - series: ringlane_process_cpu_seconds_total{job="ringlane",instance="a"}
        values: 0+29x40
      - series: ringlane_cpu_quota{job="ringlane",instance="a"}
        values: 0.5+0x40
      - series: ringlane_process_cpu_seconds_total{job="ringlane-ok",instance="a"}
        values: 0+29x40
      - series: ringlane_cpu_quota{job="ringlane-ok",instance="a"}
        values: 2+0x40
    alert_rule_test:
      - alertname: RinglaneCoreSaturated
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane, instance: a, shard: quota }
            exp_annotations:
              summary: "Core quota of a is saturated."
              description: "Run `ringlane cluster rebalance`, or add partitions or cores."

  - interval: 1m
    input_series:
      - series: ringlane_process_memory_bytes{job="ringlane",instance="a"}
        values: 70+1x40
      - series: ringlane_memory_limit_bytes{job="ringlane",instance="a"}
        values: 100+0x40
    alert_rule_test:
      - { alertname: RinglaneMemoryNearLimit, eval_time: 14m }
      - alertname: RinglaneMemoryNearLimit
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane, instance: a }
            exp_annotations:
              summary: "a is near its memory limit."
              description: "Its caches have shrunk. `ringlane_memory_bytes` shows what holds the rest."

  - interval: 1m
    input_series:
      - series: ringlane_partitions_with_late_transactions{job="ringlane",instance="a"}
        values: 2+0x40
      - series: ringlane_partitions_with_late_transactions{job="ringlane-ok",instance="a"}
        values: 0+0x40
    alert_rule_test:
      - { alertname: RinglaneTransactionHangs, eval_time: 4m }
      - alertname: RinglaneTransactionHangs
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane, instance: a }
            exp_annotations:
              summary: "A transaction hangs on a."
              description: >-
                It blocks read_committed consumers. Find it with `ringlane transaction`.

  - interval: 1m
    input_series:
      - series: ringlane_partition_end_offset{job="ringlane",instance="a",topic="t",partition="0"}
        values: 20000+100x40
      - series:
          ringlane_group_offset{job="ringlane",instance="b",group="g",topic="t",partition="0"}
        values: 0+10x40
      - series:
          ringlane_partition_end_offset{job="ringlane-ok",instance="a",topic="t",partition="0"}
        values: 20000+100x40
      - series:
          ringlane_group_offset{job="ringlane-ok",instance="b",group="g",topic="t",partition="0"}
        values: 0+200x40
      - series:
          ringlane_partition_start_offset{job="ringlane",instance="a",topic="t",partition="0"}
        values: 0+0x40
      # Retention keeps 50 records of this topic, so the idle group's lag does not grow.
      - series: ringlane_partition_end_offset{job="ringlane",instance="a",topic="u",partition="0"}
        values: 20000+100x40
      - series:
          ringlane_partition_start_offset{job="ringlane",instance="a",topic="u",partition="0"}
        values: 19950+100x40
      - series:
          ringlane_group_offset{job="ringlane",instance="b",group="g",topic="u",partition="0"}
        values: 0+0x40
      # One record is stuck from the start.
      - series: ringlane_group_lag_seconds{job="ringlane",instance="b",group="g",topic="t"}
        values: 0+60x40
      - series: ringlane_group_lag_seconds{job="ringlane-ok",instance="b",group="g",topic="t"}
        values: 4+0x40
      - series: ringlane_group_lost_records{job="ringlane",instance="b",group="g",topic="u"}
        values: _x20 70 stale
    promql_expr_test:
      - expr: group_topic:ringlane_lag_records:sum{topic="u"}
        eval_time: 39m
        exp_samples:
          - labels: group_topic:ringlane_lag_records:sum{job="ringlane",group="g",topic="u"}
            value: 50
    alert_rule_test:
      - { alertname: RinglaneGroupLostRecords, eval_time: 19m }
      - alertname: RinglaneGroupLostRecords
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane, group: g, topic: u }
            exp_annotations:
              summary: "g has lost unread records of u."
              description: >-
                Raise the retention or add consumers, or delete the group if it is unused.
      - { alertname: RinglaneGroupFallsBehind, eval_time: 10m }
      - alertname: RinglaneGroupFallsBehind
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane, group: g, topic: t }
            exp_annotations:
              summary: "g is over 5 minutes behind in t."
              description: >-
                `ringlane group describe` names the cause. Delete a group that is unused.

  - interval: 1m
    input_series:
      - series: ringlane_share_pending_dead_letters{job="ringlane",instance="a",group="g"}
        values: 2+0x40
      - series: ringlane_share_pending_dead_letters{job="ringlane-ok",instance="a",group="g"}
        values: 0+0x40
    alert_rule_test:
      - { alertname: RinglaneDeadLettersPending, eval_time: 4m }
      - alertname: RinglaneDeadLettersPending
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane, group: g }
            exp_annotations:
              summary: "The share group g cannot write its dead letters."
              description: "Check that its dead-letter topic exists and takes writes."

  - interval: 1m
    input_series:
      - series: ringlane_tls_certificate_expiry_timestamp_seconds{
          job="ringlane",instance="a",listener="SSL"}
        values: 86400+0x40
      - series: ringlane_tls_certificate_expiry_timestamp_seconds{
          job="ringlane-ok",instance="a",listener="SSL"}
        values: 8640000+0x40
    alert_rule_test:
      - { alertname: RinglaneCertificateExpires, eval_time: 4m }
      - alertname: RinglaneCertificateExpires
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane, instance: a, listener: SSL }
            exp_annotations:
              summary: "The certificate of SSL expires within 14 days."
              description: "Replace its key store. The broker reloads it without a restart."

  - interval: 1m
    input_series:
      - series: ringlane_tls_reload_failing{job="ringlane",instance="a",listener="SSL"}
        values: 1+0x40
      - series: ringlane_tls_reload_failing{job="ringlane-ok",instance="a",listener="SSL"}
        values: 0+0x40
    alert_rule_test:
      - { alertname: RinglaneTlsReloadFails, eval_time: 4m }
      - alertname: RinglaneTlsReloadFails
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane, instance: a, listener: SSL }
            exp_annotations:
              summary: "a rejects the new keys of SSL."
              description: >-
                The old keys stay in use until a restart. The broker's log has the cause.

  - interval: 1m
    input_series:
      - series: ringlane_balancer_blocked_replicas{job="ringlane",instance="a"}
        values: 2+0x40
      - series: ringlane_balancer_blocked_replicas{job="ringlane-ok",instance="a"}
        values: 0+0x40
    alert_rule_test:
      - { alertname: RinglaneMovesBlocked, eval_time: 14m }
      - alertname: RinglaneMovesBlocked
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane }
            exp_annotations:
              summary: "2 replicas cannot leave their broker."
              description: "`ringlane cluster moves` gives the reason for each."

  - interval: 1m
    input_series:
      - series: ringlane_remote_store_up{job="ringlane",instance="a"}
        values: 0+0x40
      - series: ringlane_remote_store_up{job="ringlane-ok",instance="a"}
        values: 1+0x40
    alert_rule_test:
      - { alertname: RinglaneRemoteStoreDown, eval_time: 9m }
      - alertname: RinglaneRemoteStoreDown
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane, instance: a }
            exp_annotations:
              summary: "a cannot use the object store."
              description: >-
                Local disks fill, and old records are unreadable. The broker's log has the cause.

  - interval: 1m
    input_series:
      - series: ringlane_mirror_source_up{job="ringlane",instance="a",mirror="m"}
        values: 0+0x40
      - series: ringlane_mirror_source_up{job="ringlane-ok",instance="a",mirror="m"}
        values: 1+0x40
    alert_rule_test:
      - { alertname: RinglaneMirrorFails, eval_time: 9m }
      - alertname: RinglaneMirrorFails
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane, mirror: m }
            exp_annotations:
              summary: "The mirror m does not follow its source."
              description: "`ringlane mirror status` names the cause."

  - interval: 1m
    input_series:
      - series: ringlane_brokers_in_maintenance{job="ringlane",instance="a"}
        values: 1+0x400
      - series: ringlane_brokers_in_maintenance{job="ringlane-ok",instance="a"}
        values: 0+0x400
    alert_rule_test:
      - { alertname: RinglaneMaintenanceForgotten, eval_time: 359m }
      - alertname: RinglaneMaintenanceForgotten
        eval_time: 399m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane }
            exp_annotations:
              summary: "Brokers have been in maintenance for 6 hours."
              description: "Rebalances are paused. `ringlane cluster status` names the brokers."

  - interval: 1m
    input_series:
      - series: ringlane_brokers{job="ringlane",instance="a",state="fenced"}
        values: 2+0x40
      - series: ringlane_brokers{job="ringlane-ok",instance="a",state="fenced"}
        values: 0+0x40
    alert_rule_test:
      - { alertname: RinglaneBrokersMissing, eval_time: 4m }
      - alertname: RinglaneBrokersMissing
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: critical, job: ringlane }
            exp_annotations:
              summary: "2 registered brokers are down."
              description: >-
                Start them, or run `ringlane cluster decommission` for those that are gone.

  - interval: 1m
    input_series:
      - series: ringlane_healthy{job="ringlane",instance="a"}
        values: 1+0x5 stale
      - series: ringlane_healthy{job="ringlane-ok",instance="a"}
        values: 1+0x40
    alert_rule_test:
      - { alertname: RinglaneClusterMissing, eval_time: 9m }
      - alertname: RinglaneClusterMissing
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: critical, job: ringlane }
            exp_annotations:
              summary: "No broker of ringlane serves metrics."
              description: >-
                Start the brokers. This alert ends a day after their last metrics.

  - interval: 1m
    input_series:
      - series: ringlane_health_faults{job="ringlane",instance="a",kind="voter_down"}
        values: 2+0x40
      - series: ringlane_health_faults{job="ringlane-ok",instance="a",kind="voter_down"}
        values: 0+0x40
    alert_rule_test:
      - { alertname: RinglaneVotersDown, eval_time: 4m }
      - alertname: RinglaneVotersDown
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane }
            exp_annotations:
              summary: "2 voters of the controller quorum are down."
              description: >-
                Another failure may end the majority. `ringlane cluster status` names them.

  - interval: 1m
    input_series:
      - series: ringlane_health_faults{job="ringlane",instance="a",kind="lagging"}
        values: 2+0x40
      - series: ringlane_health_faults{job="ringlane-ok",instance="a",kind="lagging"}
        values: 0+0x40
    alert_rule_test:
      - { alertname: RinglaneFollowersLag, eval_time: 14m }
      - alertname: RinglaneFollowersLag
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringlane }
            exp_annotations:
              summary: "Replicas on 2 brokers lag behind the commits."
              description: >-
                A restart must wait for them. `ringlane cluster status` names the brokers.

  - interval: 1m
    input_series:
      - { series: 'ringlane_rows_left_out{instance="a"}', values: 7+0x20 }
      - { series: 'ringlane_rows_left_out{instance="b"}', values: 0+0x20 }
      - { series: 'ringlane_limit_used{instance="a",setting="group.max.size"}', values: 70+1x20 }
      - { series: 'ringlane_limit_max{instance="a",setting="group.max.size"}', values: 100+0x20 }
    alert_rule_test:
      - { alertname: RinglaneMetricsIncomplete, eval_time: 14m }
      - alertname: RinglaneMetricsIncomplete
        eval_time: 19m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: "a leaves 7 rows out of its metrics."
              description: "With ACLs, give the scraper a login. Otherwise delete abandoned groups."
      - { alertname: RinglaneLimitNear, eval_time: 14m }
      - alertname: RinglaneLimitNear
        eval_time: 19m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, setting: group.max.size }
            exp_annotations:
              summary: "a is near group.max.size."
              description: "Raise that setting. The broker's log says what happens at the limit."

  - interval: 1m
    input_series:
      - { series: 'ringlane_cleaner_uncleanable_logs{instance="a"}', values: 2+0x20 }
      - { series: 'ringlane_cleaner_uncleanable_logs{instance="b"}', values: 0+0x20 }
      - { series: 'ringlane_cleaner_seconds_since_round_max{instance="a"}', values: 42300+60x20 }
    alert_rule_test:
      - { alertname: RinglaneLogsUncleanable, eval_time: 14m }
      - alertname: RinglaneLogsUncleanable
        eval_time: 19m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: "a does not compact 2 logs."
              description: "They grow until they are repaired. The broker's log has the cause."
      - { alertname: RinglaneCompactionStalls, eval_time: 14m }
      - alertname: RinglaneCompactionStalls
        eval_time: 19m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: "A shard of a has completed no compaction for 12 hours."
              description: >-
                Check the broker's log, its disks and log.cleaner.io.max.bytes.per.second.
