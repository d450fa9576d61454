# Prometheus alerting rules: list this file in rule_files. Runbook: docs/guides/troubleshooting.md#alerts
groups:
  - name: rubato
    rules:
      - alert: ZoneLeader
        expr: sum by (zone) (rubato_zone_leader) != 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "Zone {{ $labels.zone }} has {{ $value }} leaders instead of one."}

      # Also fires for a day after you remove a zone.
      - alert: ZoneGone
        expr: group by (zone) (last_over_time(rubato_zone_leader[1d])) unless group by (zone) (rubato_zone_leader)
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "All schedulers of zone {{ $labels.zone }} are down."}

      - alert: CoordinatorLeader
        expr: sum(rubato_global_leader) != 1 or absent(rubato_global_leader)
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The coordinators do not have exactly one leader, so deployments fail."}

      - alert: DaemonGone
        expr: up{job=~"rubato.*"} == 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is down or unreachable."}

      - alert: CallsRefused
        expr: sum by (zone) (rate(rubato_invocations_total{code=~"overloaded|unavailable"}[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Zone {{ $labels.zone }} rejects calls: it is overloaded, or no node fits a function."}

      - alert: ZoneLoopBusy
        expr: max by (zone) (rate(rubato_zone_loop_busy_seconds_total[5m])) > 0.7
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "The leader of zone {{ $labels.zone }} is close to its limit of calls and nodes."}

      # Graceful shutdowns do not count. A standby reports 0 until it leads, so its counter can jump at a failover.
      - alert: NodeFailed
        expr: >
          increase(rubato_zone_nodes_lost_total[10m]) > 0
          and on(zone, scheduler) min_over_time(rubato_zone_leader[10m]) == 1
        labels: {severity: warning}
        annotations: {summary: "A node of zone {{ $labels.zone }} has stopped sending heartbeats."}

      # Functions try such a node again now and then, so the metric has gaps.
      - alert: NodeFailsCalls
        expr: max by (zone, node) (max_over_time(rubato_zone_node_failing_functions[2m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Calls fail on node {{ $labels.node }} of zone {{ $labels.zone }}, and succeed on others."}

      # Needs the metrics at /v1/metrics. An offline site does not see a rollout move, so any other scheduler overrules it.
      - alert: RolloutStalled
        expr: min by (tenant, function) (rubato_rollout_stalled) == 1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The rollout of {{ $labels.tenant }}/{{ $labels.function }} has not moved for an hour."}

      # Needs the metrics at /v1/metrics. Drain a server's node before you switch the server off.
      - alert: ModelServerDown
        expr: max by (zone, server) (rubato_llm_server_up) == 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Model server {{ $labels.server }} of zone {{ $labels.zone }} is down."}

      # The three alerts of sources need the metrics at /v1/metrics.
      - alert: SourceStalled
        expr: max by (zone, tenant, source) (rubato_source_state{state=~"starting|disconnected|backoff|blocked"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Source {{ $labels.tenant }}/{{ $labels.source }} is stalled in zone {{ $labels.zone }}."

      - alert: SourceLagGrowing
        expr: >
          max by (zone, tenant, source) (rubato_source_lag_messages)
          > max by (zone, tenant, source) (rubato_source_lag_messages offset 5m)
          unless on(zone, tenant, source) rubato_source_state{state=~"paused|suspended"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Source {{ $labels.tenant }}/{{ $labels.source }} falls behind in zone {{ $labels.zone }}."

      # A spool at its limit is full only most of the time, so this looks at five minutes.
      - alert: SourceSpoolFull
        expr: max by (zone, tenant, source) (max_over_time(rubato_source_spool_full[5m])) == 1
        labels: {severity: critical}
        annotations:
          summary: >-
            The spool of source {{ $labels.tenant }}/{{ $labels.source }} is full in zone {{ $labels.zone }}:
            its MQTT broker will drop messages.

      - alert: SourceLostMessages
        expr: max by (zone, tenant, source) (rubato_source_last_certain_loss_timestamp_seconds > 0) > time() - 3600
        labels: {severity: critical}
        annotations:
          summary: >-
            The broker of source {{ $labels.tenant }}/{{ $labels.source }} in zone {{ $labels.zone }}
            has lost messages.

      - alert: SourceMayHaveLostMessages
        expr: >-
          max by (zone, tenant, source) (rubato_source_last_loss_timestamp_seconds > 0) > time() - 3600
          unless max by (zone, tenant, source) (rubato_source_last_certain_loss_timestamp_seconds > 0) > time() - 3600
        labels: {severity: warning}
        annotations:
          summary: >-
            The broker of source {{ $labels.tenant }}/{{ $labels.source }} in zone {{ $labels.zone }}
            may have lost messages.

      # A call of another function can hold a slot for 15 minutes.
      - alert: BacklogStalled
        expr: max by (zone, tenant, function) (rubato_function_backlog_stalled_seconds) > 1200
        labels: {severity: warning}
        annotations:
          summary: >-
            Calls of {{ $labels.tenant }}/{{ $labels.function }} are due in zone {{ $labels.zone }},
            but none has run for 20 minutes.

      - alert: DeadLettersDropped
        expr: sum by (zone) (increase(rubato_dead_letters_dropped_total[10m])) > 0
        labels: {severity: warning}
        annotations: {summary: "Zone {{ $labels.zone }} drops failed asynchronous calls: its object bucket is full."}

      - alert: StreamClosed
        expr: max(rubato_streams_closed) > 0
        labels: {severity: critical}
        annotations: {summary: "A NATS stream rejects writes: a disk is full or has failed."}

      # These need only the coordinators' metrics. Each replica exports all zones.
      - alert: SiteOffline
        expr: min by (zone) (rubato_fleet_silent_seconds) > 300
        labels: {severity: warning}
        annotations: {summary: "Zone {{ $labels.zone }} has not reported for five minutes."}

      - alert: ZoneErrors
        expr: >-
          (max by (zone) (increase(rubato_fleet_errors_total[15m])) >= 5)
          > 0.1 * max by (zone) (increase(rubato_fleet_calls_total[15m]))
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "Over 10 % of the calls fail in zone {{ $labels.zone }}."}

      - alert: ZoneProblem
        expr: max by (zone) (rubato_fleet_problems * rubato_fleet_up) > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Zone {{ $labels.zone }} has a problem: run rubato doctor."}

      - alert: ZoneBehind
        expr: min by (zone) (rubato_fleet_behind * rubato_fleet_up) == 1
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "Zone {{ $labels.zone }} is online, but lacks a deployment or another change."}
