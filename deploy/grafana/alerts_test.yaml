# Run with: promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  # The leader of "edge" dies after 10 minutes, and its standby after 20. "core" is well.
  - interval: 1m
    input_series:
      - {series: 'rubato_zone_leader{zone="edge", scheduler="s1"}', values: "1x10 _x60"}
      - {series: 'rubato_zone_leader{zone="edge", scheduler="s2"}', values: "0x20 _x60"}
      - {series: 'rubato_zone_leader{zone="core", scheduler="s3"}', values: "1x80"}
      - {series: 'rubato_global_leader{replica="c1"}', values: "1x80"}
    alert_rule_test:
      - {eval_time: 9m, alertname: ZoneLeader}
      - eval_time: 18m
        alertname: ZoneLeader
        exp_alerts:
          - exp_labels: {zone: edge, severity: critical}
            exp_annotations: {summary: Zone edge has 0 leaders instead of one.}
      - {eval_time: 18m, alertname: ZoneGone}
      - eval_time: 40m
        alertname: ZoneGone
        exp_alerts:
          - exp_labels: {zone: edge, severity: critical}
            exp_annotations: {summary: All schedulers of zone edge are down.}
      - {eval_time: 40m, alertname: CoordinatorLeader}

  # Node "sick" is tried again every third minute. Node "unlucky" is avoided once.
  - interval: 1m
    input_series:
      - {series: 'rubato_zone_node_failing_functions{zone="z", node="sick"}', values: "2 2 stale 2 2 stale 2 2 2"}
      - {series: 'rubato_zone_node_failing_functions{zone="z", node="unlucky"}', values: "_ 1 stale"}
    alert_rule_test:
      - eval_time: 7m
        alertname: NodeFailsCalls
        exp_alerts:
          - exp_labels: {zone: z, node: sick, severity: warning}
            exp_annotations: {summary: "Calls fail on node sick of zone z, and succeed on others."}

  - interval: 1m
    input_series:
      - {series: 'rubato_rollout_stalled{tenant="t", function="forgotten"}', values: "1x10"}
      - {series: 'rubato_rollout_stalled{tenant="t", function="watched"}', values: "0x10"}
    alert_rule_test:
      - eval_time: 7m
        alertname: RolloutStalled
        exp_alerts:
          - exp_labels: {tenant: t, function: forgotten, severity: warning}
            exp_annotations: {summary: The rollout of t/forgotten has not moved for an hour.}

  # The loop of "core" works for 48 s of each minute, and that of "edge" for 6 s.
  - interval: 1m
    input_series:
      - {series: 'rubato_zone_loop_busy_seconds_total{zone="core", scheduler="s1"}', values: "0+48x20"}
      - {series: 'rubato_zone_loop_busy_seconds_total{zone="edge", scheduler="s2"}', values: "0+6x20"}
    alert_rule_test:
      - {eval_time: 9m, alertname: ZoneLoopBusy}
      - eval_time: 18m
        alertname: ZoneLoopBusy
        exp_alerts:
          - exp_labels: {zone: core, severity: warning}
            exp_annotations: {summary: The leader of zone core is close to its limit of calls and nodes.}

  # s1 loses a node. s2 begins to lead, and has counted one as a standby.
  - interval: 1m
    input_series:
      - {series: 'rubato_zone_leader{zone="edge", scheduler="s1"}', values: "1x20"}
      - {series: 'rubato_zone_nodes_lost_total{zone="edge", scheduler="s1"}', values: "0x10 1x10"}
      - {series: 'rubato_zone_leader{zone="core", scheduler="s2"}', values: "0x10 1x10"}
      - {series: 'rubato_zone_nodes_lost_total{zone="core", scheduler="s2"}', values: "0x10 1x10"}
    alert_rule_test:
      - {eval_time: 9m, alertname: NodeFailed}
      - eval_time: 12m
        alertname: NodeFailed
        exp_alerts:
          - exp_labels: {zone: edge, scheduler: s1, severity: warning}
            exp_annotations: {summary: A node of zone edge has stopped sending heartbeats.}

  # gpu1 restarts, and gpu2 stays down across a failover.
  - interval: 1m
    input_series:
      - {series: 'rubato_llm_server_up{zone="edge", server="gpu1", instance="s1"}', values: "1 0 0 1x10"}
      - {series: 'rubato_llm_server_up{zone="edge", server="gpu2", instance="s1"}', values: "1 0x3 stale"}
      - {series: 'rubato_llm_server_up{zone="edge", server="gpu2", instance="s2"}', values: "_x4 0x10"}
    alert_rule_test:
      - {eval_time: 4m, alertname: ModelServerDown}
      - eval_time: 7m
        alertname: ModelServerDown
        exp_alerts:
          - exp_labels: {zone: edge, server: gpu2, severity: warning}
            exp_annotations: {summary: Model server gpu2 of zone edge is down.}

  # Source "a" reconnects. "b" stays stalled across a failover, for changing reasons.
  - interval: 1m
    input_series:
      - {series: 'rubato_source_state{zone="z", tenant="t", source="a", state="disconnected"}', values: "0 1 1 0x10"}
      - {series: 'rubato_source_state{zone="z", tenant="t", source="a", state="running"}', values: "1 0 0 1x10"}
      - series: 'rubato_source_state{zone="z", tenant="t", source="b", state="disconnected", instance="s1"}'
        values: "0 1x3 stale"
      - series: 'rubato_source_state{zone="z", tenant="t", source="b", state="backoff", instance="s2"}'
        values: "_x5 1x10"
    alert_rule_test:
      - {eval_time: 4m, alertname: SourceStalled}
      - eval_time: 7m
        alertname: SourceStalled
        exp_alerts:
          - exp_labels: {zone: z, tenant: t, source: b, severity: warning}
            exp_annotations: {summary: Source t/b is stalled in zone z.}

  # Only "slow" falls behind without a reason. The spool of "paused" is full for a moment.
  - interval: 1m
    input_series:
      - {series: 'rubato_source_lag_messages{zone="z", tenant="t", source="slow"}', values: "0+10x30"}
      - {series: 'rubato_source_lag_messages{zone="z", tenant="t", source="burst"}', values: "0x5 90000-100x25"}
      - {series: 'rubato_source_lag_messages{zone="z", tenant="t", source="paused"}', values: "0+10x30"}
      - {series: 'rubato_source_state{zone="z", tenant="t", source="slow", state="paused"}', values: "0x30"}
      - {series: 'rubato_source_state{zone="z", tenant="t", source="paused", state="paused"}', values: "1x30"}
      - {series: 'rubato_source_spool_full{zone="z", tenant="t", source="paused"}', values: "0x9 1 0x20"}
    alert_rule_test:
      - {eval_time: 15m, alertname: SourceLagGrowing}
      - eval_time: 25m
        alertname: SourceLagGrowing
        exp_alerts:
          - exp_labels: {zone: z, tenant: t, source: slow, severity: warning}
            exp_annotations: {summary: Source t/slow falls behind in zone z.}
      - {eval_time: 9m, alertname: SourceSpoolFull}
      - eval_time: 10m
        alertname: SourceSpoolFull
        exp_alerts:
          - exp_labels: {zone: z, tenant: t, source: paused, severity: critical}
            exp_annotations:
              summary: "The spool of source t/paused is full in zone z: its MQTT broker will drop messages."
      - {eval_time: 20m, alertname: SourceSpoolFull}

  # A new leader finds a loss before its first scrape.
  - interval: 1m
    input_series:
      - {series: 'rubato_source_last_loss_timestamp_seconds{zone="z", tenant="t", source="a"}', values: "_ 50x70"}
      - {series: 'rubato_source_last_loss_timestamp_seconds{zone="z", tenant="t", source="b"}', values: "0x70"}
      - {series: 'rubato_source_last_loss_timestamp_seconds{zone="z", tenant="t", source="c"}', values: "_ 50x70"}
      - series: 'rubato_source_last_certain_loss_timestamp_seconds{zone="z", tenant="t", source="a"}'
        values: "_ 50x70"
    alert_rule_test:
      - eval_time: 2m
        alertname: SourceMayHaveLostMessages
        exp_alerts:
          - exp_labels: {zone: z, tenant: t, source: c, severity: warning}
            exp_annotations: {summary: The broker of source t/c in zone z may have lost messages.}
      - eval_time: 2m
        alertname: SourceLostMessages
        exp_alerts:
          - exp_labels: {zone: z, tenant: t, source: a, severity: critical}
            exp_annotations: {summary: The broker of source t/a in zone z has lost messages.}
      - {eval_time: 65m, alertname: SourceLostMessages}

  # Shop a is healthy. The old figures of the offline shop b raise no further alert.
  - interval: 1m
    input_series:
      - {series: 'rubato_fleet_up{zone="a"}', values: "1x20"}
      - {series: 'rubato_fleet_up{zone="b"}', values: "0x20"}
      - {series: 'rubato_fleet_up{zone="c"}', values: "1x20"}
      - {series: 'rubato_fleet_up{zone="d"}', values: "1x20"}
      - {series: 'rubato_fleet_silent_seconds{zone="a"}', values: "1x20"}
      - {series: 'rubato_fleet_silent_seconds{zone="b"}', values: "0+60x20"}
      - {series: 'rubato_fleet_silent_seconds{zone="c"}', values: "1x20"}
      - {series: 'rubato_fleet_silent_seconds{zone="d"}', values: "1x20"}
      - {series: 'rubato_fleet_calls_total{zone="a"}', values: "0+100x20"}
      - {series: 'rubato_fleet_calls_total{zone="b"}', values: "9x20"}
      - {series: 'rubato_fleet_calls_total{zone="c"}', values: "0+2x20"}
      - {series: 'rubato_fleet_calls_total{zone="d"}', values: "0x20"}
      - {series: 'rubato_fleet_errors_total{zone="a"}', values: "0+1x20"}
      - {series: 'rubato_fleet_errors_total{zone="b"}', values: "9x20"}
      - {series: 'rubato_fleet_errors_total{zone="c"}', values: "0+1x20"}
      - {series: 'rubato_fleet_errors_total{zone="d"}', values: "0x20"}
      - {series: 'rubato_fleet_problems{zone="a"}', values: "0x20"}
      - {series: 'rubato_fleet_problems{zone="b"}', values: "1x20"}
      - {series: 'rubato_fleet_problems{zone="c"}', values: "1x20"}
      - {series: 'rubato_fleet_problems{zone="d"}', values: "0x20"}
      - {series: 'rubato_fleet_behind{zone="a"}', values: "0x20"}
      - {series: 'rubato_fleet_behind{zone="b"}', values: "1x20"}
      - {series: 'rubato_fleet_behind{zone="c"}', values: "0x20"}
      - {series: 'rubato_fleet_behind{zone="d"}', values: "1x20"}
    alert_rule_test:
      - {eval_time: 4m, alertname: SiteOffline}
      - eval_time: 20m
        alertname: SiteOffline
        exp_alerts:
          - exp_labels: {zone: b, severity: warning}
            exp_annotations: {summary: "Zone b has not reported for five minutes."}
      - eval_time: 20m
        alertname: ZoneErrors
        exp_alerts:
          - exp_labels: {zone: c, severity: warning}
            exp_annotations: {summary: "Over 10 % of the calls fail in zone c."}
      - eval_time: 20m
        alertname: ZoneProblem
        exp_alerts:
          - exp_labels: {zone: c, severity: warning}
            exp_annotations: {summary: "Zone c has a problem: run rubato doctor."}
      - eval_time: 20m
        alertname: ZoneBehind
        exp_alerts:
          - exp_labels: {zone: d, severity: warning}
            exp_annotations: {summary: "Zone d is online, but lacks a deployment or another change."}

  - name: a stalled backlog, and a long batch
    interval: 1m
    input_series:
      - {series: 'rubato_function_backlog_stalled_seconds{zone="a", tenant="t", function="stuck"}', values: "0+60x30"}
      - {series: 'rubato_function_backlog_stalled_seconds{zone="a", tenant="t", function="long"}', values: "0x30"}
      - {series: 'rubato_function_backlog_oldest_seconds{zone="a", tenant="t", function="long"}', values: "0+60x30"}
    alert_rule_test:
      - {eval_time: 19m, alertname: BacklogStalled}
      - eval_time: 25m
        alertname: BacklogStalled
        exp_alerts:
          - exp_labels: {zone: a, tenant: t, function: stuck, severity: warning}
            exp_annotations: {summary: "Calls of t/stuck are due in zone a, but none has run for 20 minutes."}
