# promtool test rules
rule_files: [../../deploy/prometheus/alerts.yaml]
evaluation_interval: 30s
tests:
  - name: a killed node raises alerts for the node and for its shards
    interval: 30s
    input_series:
      - {series: 'up{job="stead", instance="a"}', values: "1x10 0x20"}
      - {series: 'up{job="stead", instance="b"}', values: "1x30"}
      - {series: 'stead_shards_held{job="stead", instance="a"}', values: "512x10 _x20"}
      - {series: 'stead_shards_held{job="stead", instance="b"}', values: "512x30"}
    alert_rule_test:
      - {eval_time: 4m, alertname: SteadNodeDown, exp_alerts: []}
      - {eval_time: 4m, alertname: SteadShardsWithoutOwner, exp_alerts: []}
      - eval_time: 12m
        alertname: SteadNodeDown
        exp_alerts:
          - exp_labels: {job: stead, instance: a, severity: warning}
            exp_annotations:
              summary: Node a of Stead does not answer
              description: The other nodes own its shards by now. See docs/operate/runbook.md, "A node is down".
      - {eval_time: 12m, alertname: SteadAllNodesDown, exp_alerts: []}
      - eval_time: 12m
        alertname: SteadShardsWithoutOwner
        exp_alerts:
          - exp_labels: {job: stead, severity: critical}
            exp_annotations:
              summary: Some shards of stead have no owner; 512 have one
              description: See docs/operate/runbook.md, "A shard has no owner".

  - name: a planned move of shards raises no alert
    interval: 30s
    input_series:
      - {series: 'up{job="stead", instance="a"}', values: "1x30"}
      - {series: 'stead_shards_held{job="stead", instance="a"}', values: "1024x10 900 512x20"}
      - {series: 'stead_shards_held{job="stead", instance="b"}', values: "0x10 120 512x20"}
    alert_rule_test:
      - {eval_time: 6m, alertname: SteadShardsWithoutOwner, exp_alerts: []}
      - {eval_time: 12m, alertname: SteadShardsWithoutOwner, exp_alerts: []}

  - name: rejections by functions do not count as failures of the host
    interval: 30s
    input_series:
      - {series: 'stead_commands_total{job="stead", instance="a", service="shop.Cart", result="ok"}', values: "0+100x40"}
      - {series: 'stead_commands_total{job="stead", instance="a", service="shop.Cart", result="failed_precondition"}', values: "0+100x40"}
      - {series: 'stead_commands_total{job="stead", instance="a", service="chat.Room", result="ok"}', values: "0+100x40"}
      - {series: 'stead_commands_total{job="stead", instance="a", service="chat.Room", result="unavailable"}', values: "0+25x40"}
    alert_rule_test:
      - eval_time: 15m
        alertname: SteadCallsFail
        exp_alerts:
          - exp_labels: {service: chat.Room, severity: critical}
            exp_annotations:
              summary: 20% of the calls to chat.Room fail because of the host
              description: See docs/operate/runbook.md, "Calls fail".

  - name: a halted shard raises an alert at once
    interval: 30s
    input_series:
      - {series: 'stead_shards_halted_total{job="stead", instance="a"}', values: "0x5 1x20"}
    alert_rule_test:
      - {eval_time: 2m, alertname: SteadShardHalted, exp_alerts: []}
      - eval_time: 4m
        alertname: SteadShardHalted
        exp_alerts:
          - exp_labels: {instance: a, severity: critical}
            exp_annotations:
              summary: The database lacks acknowledged events; a halted their shards
              description: The entities of these shards are not served. See docs/operate/runbook.md, "A shard is halted".

  - name: dead rows that stay raise one alert for all nodes
    interval: 30s
    input_series:
      - {series: 'stead_store_dead_shard_rows{job="stead", instance="a"}', values: "0+30000x20"}
      - {series: 'stead_store_dead_shard_rows{job="stead", instance="b"}', values: "0+30000x20"}
      - {series: 'stead_shards_held{job="stead", instance="a"}', values: "512x20"}
      - {series: 'stead_shards_held{job="stead", instance="b"}', values: "512x20"}
    alert_rule_test:
      - {eval_time: 3m, alertname: SteadStoreKeepsDeadRows, exp_alerts: []}
      - eval_time: 6m
        alertname: SteadStoreKeepsDeadRows
        exp_alerts:
          - exp_labels: {job: stead, severity: warning}
            exp_annotations:
              summary: Commits of stead get slower, because PostgreSQL keeps old rows
              description: See docs/operate/runbook.md, "Commits are slow".

  - name: one workflow that fails, pauses or drops work raises an alert
    interval: 1m
    input_series:
      - {series: 'stead_workflow_ends_total{service="Payout", state="failed"}', values: "_x10 1x110"}
      - {series: 'stead_workflow_ends_total{service="Payout", state="completed"}', values: "0+1x120"}
      - {series: 'stead_workflow_dropped_total{service="Payout"}', values: "0x70 1x50"}
      - {series: 'stead_workflows{service="Payout", state="paused"}', values: "1x120"}
    alert_rule_test:
      - {eval_time: 80m, alertname: SteadWorkflowsFail, exp_alerts: []}
      - eval_time: 11m
        alertname: SteadWorkflowsFail
        exp_alerts:
          - exp_labels: {service: Payout, severity: warning}
            exp_annotations:
              summary: Workflows of Payout have failed
              description: See docs/operate/runbook.md, "Workflows fail or wait".
      - eval_time: 16m
        alertname: SteadWorkflowsWait
        exp_alerts:
          - exp_labels: {service: Payout, state: paused, severity: warning}
            exp_annotations:
              summary: Workflows of Payout are paused
              description: See docs/operate/runbook.md, "Workflows fail or wait".
      - eval_time: 75m
        alertname: SteadWorkflowsDropWork
        exp_alerts:
          - exp_labels: {service: Payout, severity: warning}
            exp_annotations:
              summary: Workflows of Payout have left work undone
              description: See docs/operate/runbook.md, "Workflows fail or wait".

  - name: each dead letter raises an alert for an hour, also the first
    interval: 1m
    input_series:
      - {series: 'stead_effects_total{job="stead", result="failed"}', values: "0+1x120"}
      - {series: 'stead_effects_total{job="stead", result="dead_letter"}', values: "_x10 1x80 stale _x8 1x20"}
      - {series: 'stead_topic_messages_total{job="stead", group="readings", result="dead_letter"}', values: "_x10 1x110"}
    alert_rule_test:
      - {eval_time: 9m, alertname: SteadDeadLetters, exp_alerts: []}
      - eval_time: 11m
        alertname: SteadDeadLetters
        exp_alerts:
          - exp_labels: {job: stead, severity: warning}
            exp_annotations:
              summary: Effects of stead became dead letters
              description: See docs/operate/runbook.md, "Dead letters".
      - {eval_time: 80m, alertname: SteadDeadLetters, exp_alerts: []}
      - eval_time: 105m
        alertname: SteadDeadLetters
        exp_alerts:
          - exp_labels: {job: stead, severity: warning}
            exp_annotations:
              summary: Effects of stead became dead letters
              description: See docs/operate/runbook.md, "Dead letters".
      - eval_time: 11m
        alertname: SteadBrokerDeadLetters
        exp_alerts:
          - exp_labels: {job: stead, group: readings, severity: warning}
            exp_annotations:
              summary: Messages of readings became dead letters
              description: See docs/operate/runbook.md, "Dead letters".
      - {eval_time: 80m, alertname: SteadBrokerDeadLetters, exp_alerts: []}

  - name: a group is blocked only while its events keep failing
    interval: 1m
    input_series:
      - {series: 'stead_consumer_laggards{job="stead", group="rewards"}', values: "1x14 0 1x15"}
      - {series: 'stead_consumer_faults_total{job="stead", group="rewards"}', values: "1x4 2x4 3x4 4x4 5x4 6x4"}
      - {series: 'stead_consumer_laggards{job="stead", group="undeployed"}', values: "1x30"}
      - {series: 'stead_consumer_faults_total{job="stead", group="undeployed"}', values: "1 2x29"}
      - {series: 'stead_consumer_laggards{job="stead", group="recovers"}', values: "0x30"}
      - {series: 'stead_consumer_faults_total{job="stead", group="recovers"}', values: "0+1x30"}
    alert_rule_test:
      - {eval_time: 9m, alertname: SteadConsumerBlocked, exp_alerts: []}
      - eval_time: 20m
        alertname: SteadConsumerBlocked
        exp_alerts:
          - exp_labels: {job: stead, group: rewards, severity: warning}
            exp_annotations:
              summary: Failing events block entities in rewards
              description: See docs/operate/runbook.md, "A view or consumer is blocked".

  - name: a lasting outage of the query database or a broker raises an alert, and a short one does not
    interval: 1m
    input_series:
      - {series: 'stead_consumer_step_failures_total{job="stead", group="lasting"}', values: "0+2x20"}
      - {series: 'stead_consumer_step_failures_total{job="stead", group="short"}', values: "0 2 4x18"}
      - {series: 'stead_broker_faults_total{job="stead", group="lasting"}', values: "0+2x20"}
      - {series: 'stead_broker_faults_total{job="stead", group="short"}', values: "0 2 4x18"}
    alert_rule_test:
      - eval_time: 12m
        alertname: SteadConsumerStalled
        exp_alerts:
          - exp_labels: {job: stead, group: lasting, severity: warning}
            exp_annotations:
              summary: The group lasting cannot read events or store its progress
              description: See docs/operate/runbook.md, "A view or consumer is blocked".
      - eval_time: 12m
        alertname: SteadBrokerFails
        exp_alerts:
          - exp_labels: {job: stead, group: lasting, severity: warning}
            exp_annotations:
              summary: The group lasting cannot use its broker
              description: See docs/operate/runbook.md, "A broker fails".

  - name: a subscription that stands still for long, or has missed messages, raises an alert
    interval: 1m
    input_series:
      - {series: 'stead_topic_stalled{job="stead", group="lasting"}', values: "1 1 1 0 1x5"}
      - {series: 'stead_topic_stalled{job="stead", group="short"}', values: "0 1 1 0x5"}
      - {series: 'stead_topic_gaps{job="stead", group="short"}', values: "0 1 1 0x5"}
    alert_rule_test:
      - eval_time: 6m
        alertname: SteadSubscriptionStalled
        exp_alerts:
          - exp_labels: {job: stead, group: lasting, severity: warning}
            exp_annotations:
              summary: The subscription lasting stands still
              description: See docs/operate/runbook.md, "A subscription stands still".
      - eval_time: 2m
        alertname: SteadSubscriptionMissedMessages
        exp_alerts:
          - exp_labels: {job: stead, group: short, severity: critical}
            exp_annotations:
              summary: The broker has removed messages that short had not read
              description: See docs/operate/runbook.md, "A subscription has missed messages".
      - {eval_time: 4m, alertname: SteadSubscriptionMissedMessages, exp_alerts: []}

  - name: timers that stay late or keep failing raise alerts
    interval: 1m
    input_series:
      - {series: 'stead_timer_late_seconds_bucket{job="stead", le="3.2768"}', values: "0+100x20 2050+50x20"}
      - {series: 'stead_timer_late_seconds_bucket{job="stead", le="6.5536"}', values: "0+100x20 2050+50x20"}
      - {series: 'stead_timer_late_seconds_bucket{job="stead", le="+Inf"}', values: "0+100x41"}
      - {series: 'stead_timers_total{job="stead", result="failed"}', values: "1 2x19 3+1x20"}
    alert_rule_test:
      - {eval_time: 20m, alertname: SteadTimersLate, exp_alerts: []}
      - {eval_time: 20m, alertname: SteadTimersFail, exp_alerts: []}
      - eval_time: 40m
        alertname: SteadTimersLate
        exp_alerts:
          - exp_labels: {job: stead, severity: warning}
            exp_annotations:
              summary: A tenth of the timers of stead fire more than 5 s late
              description: See docs/operate/runbook.md, "Timers are late".
      - eval_time: 40m
        alertname: SteadTimersFail
        exp_alerts:
          - exp_labels: {job: stead, severity: warning}
            exp_annotations:
              summary: Timers of stead keep failing
              description: See docs/operate/runbook.md, "Timers are late".

  - name: failed purges raise an alert, and postponed ones none
    interval: 1m
    input_series:
      - {series: 'stead_purges_total{job="stead", result="failed"}', values: "0+60x20"}
      - {series: 'stead_purges_total{job="stead", result="postponed"}', values: "0+1x400"}
    alert_rule_test:
      - {eval_time: 5m, alertname: SteadPurgesFail, exp_alerts: []}
      - eval_time: 15m
        alertname: SteadPurgesFail
        exp_alerts:
          - exp_labels: {job: stead, severity: warning}
            exp_annotations:
              summary: Expiries, purges, trims or erasures of stead keep failing
              description: See docs/operate/runbook.md, "Purges fail or wait".

  - name: delays by retention raise an alert if they last
    interval: 1m
    input_series:
      - {series: 'stead_retention_delays_total{job="stead", instance="a"}', values: "0+60x40"}
      - {series: 'stead_retention_delays_total{job="stead", instance="b"}', values: "0+60x10 600x30"}
    alert_rule_test:
      - eval_time: 35m
        alertname: SteadRetentionDelaysCommands
        exp_alerts:
          - exp_labels: {job: stead, instance: a, severity: warning}
            exp_annotations:
              summary: Commands on a keep waiting for expiries and purges
              description: See docs/operate/runbook.md, "Purges fail or wait".

  - name: overdue work raises the alert of its kind, unless the node is paused
    interval: 30s
    input_series:
      - {series: 'stead_work_overdue_seconds{job="stead", instance="a", kind="timers"}', values: "0+30x60"}
      - {series: 'stead_work_overdue_seconds{job="stead", instance="b", kind="timers"}', values: "0+30x60"}
      - {series: 'stead_paused{job="stead", instance="a"}', values: "0x60"}
      - {series: 'stead_paused{job="stead", instance="b"}', values: "1x60"}
    alert_rule_test:
      - {eval_time: 9m, alertname: SteadTimersOverdue, exp_alerts: []}
      - {eval_time: 25m, alertname: SteadEffectsOverdue, exp_alerts: []}
      - eval_time: 25m
        alertname: SteadTimersOverdue
        exp_alerts:
          - exp_labels: {job: stead, instance: a, kind: timers, severity: warning}
            exp_annotations:
              summary: A timer on a has been due for 25m 0s
              description: See docs/operate/runbook.md, "Timers are late".
