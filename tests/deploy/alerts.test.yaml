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
