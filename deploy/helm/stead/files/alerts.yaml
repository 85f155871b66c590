# docs/operate/runbook.md says what each alert means and what to do. The rules select scrape jobs whose name
# contains stead.
groups:
  - name: stead
    rules:
      - alert: SteadNodeDown
        expr: up{job=~".*stead.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} of Stead does not answer
          description: The other nodes own its shards by now. See docs/operate/runbook.md, "A node is down".
      - alert: SteadAllNodesDown
        expr: absent(up{job=~".*stead.*"} == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No node of Stead answers
          description: No call is answered. See docs/operate/runbook.md, "A node is down".
      - alert: SteadCommitsFail
        expr: sum by (instance) (increase(stead_commit_failures_total[5m])) > 0
        labels: {severity: critical}
        annotations:
          summary: Commits fail on {{ $labels.instance }}
          description: The store is full, unreachable or failing over. See docs/operate/runbook.md, "Commits fail".
      - alert: SteadCommitsSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(stead_commit_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The slowest 1 % of commits on {{ $labels.instance }} take {{ $value | humanizeDuration }} or more
          description: Every write waits for its commit. See docs/operate/runbook.md, "Commits are slow".
      - alert: SteadCommitQueueGrows
        expr: min_over_time(stead_commit_queue[2m]) > 10000
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} writes wait for a commit on {{ $labels.instance }}"
          description: Entities write more than the store can take. See docs/operate/runbook.md, "Commits are slow".
      - alert: SteadCallsFail
        expr: >-
          sum by (service) (rate(stead_commands_total{result=~"unavailable|unknown|data_loss|aborted"}[5m]))
          / sum by (service) (rate(stead_commands_total[5m])) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls to {{ $labels.service }} fail because of the host"
          description: See docs/operate/runbook.md, "Calls fail".
      - alert: SteadDataLoss
        expr: sum by (service) (increase(stead_commands_total{result="data_loss"}[10m])) > 0
        labels: {severity: critical}
        annotations:
          summary: Journals of {{ $labels.service }} are damaged
          description: These entities are not served. See docs/operate/runbook.md, "A journal is damaged".
      - alert: SteadRefusesWork
        expr: sum by (instance, service) (rate(stead_commands_total{result="resource_exhausted"}[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses calls to {{ $labels.service }}: a limit is reached"
          description: See docs/operate/runbook.md, "Work is refused".
      - alert: SteadGuestCrashes
        expr: sum by (service, what) (rate(stead_crashes_total[10m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Functions of {{ $labels.service }} crash ({{ $labels.what }})
          description: See docs/operate/runbook.md, "Functions crash".
      - alert: SteadWorkflowCrashes
        expr: sum by (service) (increase(stead_workflow_crashes_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Workflows of {{ $labels.service }} cannot continue, because their code crashes
          description: See docs/operate/runbook.md, "Functions crash".
      - alert: SteadWorkflowsFail
        expr: >-
          sum by (service) ((stead_workflow_ends_total{state="failed"} unless last_over_time(stead_workflow_ends_total{state="failed"}[1h] offset 1h))
          or increase(stead_workflow_ends_total{state="failed"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: Workflows of {{ $labels.service }} have failed
          description: See docs/operate/runbook.md, "Workflows fail or wait".
      - alert: SteadWorkflowsWait
        expr: max by (service, state) (stead_workflows{state=~"paused|stuck"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Workflows of {{ $labels.service }} are {{ $labels.state }}
          description: See docs/operate/runbook.md, "Workflows fail or wait".
      - alert: SteadWorkflowsDropWork
        expr: >-
          sum by (service) ((stead_workflow_dropped_total unless last_over_time(stead_workflow_dropped_total[1h] offset 1h))
          or increase(stead_workflow_dropped_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: Workflows of {{ $labels.service }} have left work undone
          description: See docs/operate/runbook.md, "Workflows fail or wait".
      - alert: SteadConnectionsRefused
        expr: sum by (instance) (increase(stead_connections_refused_total[5m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has too many connections"
          description: See docs/operate/runbook.md, "Work is refused".
      - alert: SteadClockWrong
        expr: abs(stead_clock_skew_seconds) > 5
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} from the store's time
          description: See docs/operate/runbook.md, "A clock is wrong".
      - alert: SteadClockUnconfirmed
        expr: max by (job) (abs(stead_clock_unconfirmed_seconds)) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The clock of the store of {{ $labels.job }} has jumped by {{ $value | humanizeDuration }}, or all nodes were down
          description: Check it now. See docs/operate/runbook.md, "A clock is wrong".
  - name: stead-background
    rules:
      # A series appears with its first dead letter after each start, which increase() alone would miss.
      - alert: SteadDeadLetters
        expr: >-
          sum by (job) (
            max_over_time((stead_effects_total{result="dead_letter"} unless stead_effects_total{result="dead_letter"} offset 1m)[1h:1m])
            or increase(stead_effects_total{result="dead_letter"}[1h])
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: Effects of {{ $labels.job }} became dead letters
          description: See docs/operate/runbook.md, "Dead letters".
      - alert: SteadBrokerDeadLetters
        expr: >-
          sum by (job, group) (
            max_over_time((stead_topic_messages_total{result="dead_letter"} unless stead_topic_messages_total{result="dead_letter"} offset 1m)[1h:1m])
            or increase(stead_topic_messages_total{result="dead_letter"}[1h])
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: Messages of {{ $labels.group }} became dead letters
          description: See docs/operate/runbook.md, "Dead letters".
      # The gauge dips during a retry.
      - alert: SteadConsumerBlocked
        expr: >-
          sum by (job, group) (max_over_time(stead_consumer_laggards[2m])) > 0
          and sum by (job, group) (increase(stead_consumer_faults_total[10m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Failing events block entities in {{ $labels.group }}
          description: See docs/operate/runbook.md, "A view or consumer is blocked".
      - alert: SteadConsumerStalled
        expr: sum by (job, group) (increase(stead_consumer_step_failures_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The group {{ $labels.group }} cannot read events or store its progress
          description: See docs/operate/runbook.md, "A view or consumer is blocked".
      # The largest bucket ends at 6.5 s, so a threshold above that would never be reached.
      - alert: SteadTimersLate
        expr: histogram_quantile(0.9, sum by (job, le) (rate(stead_timer_late_seconds_bucket[5m]))) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A tenth of the timers of {{ $labels.job }} fire more than 5 s late
          description: See docs/operate/runbook.md, "Timers are late".
      - alert: SteadTimersFail
        expr: sum by (job) (increase(stead_timers_total{result="failed"}[10m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Timers of {{ $labels.job }} keep failing
          description: See docs/operate/runbook.md, "Timers are late".
      - alert: SteadPurgesFail
        expr: sum by (job) (increase(stead_purges_total{result="failed"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Expiries, purges, trims or erasures of {{ $labels.job }} keep failing
          description: See docs/operate/runbook.md, "Purges fail or wait".
      - alert: SteadRetentionDelaysCommands
        expr: increase(stead_retention_delays_total[5m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Commands on {{ $labels.instance }} keep waiting for expiries and purges
          description: See docs/operate/runbook.md, "Purges fail or wait".
      - alert: SteadBrokerFails
        expr: sum by (job, group) (increase(stead_broker_faults_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The group {{ $labels.group }} cannot use its broker
          description: See docs/operate/runbook.md, "A broker fails".
      - alert: SteadSubscriptionStalled
        expr: max by (job, group) (max_over_time(stead_topic_stalled[2m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The subscription {{ $labels.group }} stands still
          description: See docs/operate/runbook.md, "A subscription stands still".
      - alert: SteadSubscriptionMissedMessages
        expr: max by (job, group) (stead_topic_gaps) > 0
        labels: {severity: critical}
        annotations:
          summary: The broker has removed messages that {{ $labels.group }} had not read
          description: See docs/operate/runbook.md, "A subscription has missed messages".
      - alert: SteadTimersOverdue
        expr: stead_work_overdue_seconds{kind="timers"} > 300 unless on (job, instance) stead_paused == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A timer on {{ $labels.instance }} has been due for {{ $value | humanizeDuration }}
          description: See docs/operate/runbook.md, "Timers are late".
      - alert: SteadSchedulesOverdue
        expr: stead_work_overdue_seconds{kind="schedules"} > 300 unless on (job, instance) stead_paused == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The run of a schedule on {{ $labels.instance }} has been due for {{ $value | humanizeDuration }}
          description: See docs/operate/runbook.md, "Schedules are late".
      - alert: SteadEffectsOverdue
        expr: stead_work_overdue_seconds{kind="effects"} > 900 unless on (job, instance) stead_paused == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: An effect on {{ $labels.instance }} has been due for {{ $value | humanizeDuration }}
          description: See docs/operate/runbook.md, "Effects are late".
      - alert: SteadRetentionOverdue
        expr: stead_work_overdue_seconds{kind="retention"} > 3600 unless on (job, instance) stead_paused == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: An expiry, purge, trim or erasure on {{ $labels.instance }} has been due for {{ $value | humanizeDuration }}
          description: See docs/operate/runbook.md, "Purges fail or wait".
      - alert: SteadConsumersOverdue
        expr: stead_work_overdue_seconds{kind="consumers"} > 900 unless on (job, instance) stead_paused == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The work of a view or consumer on {{ $labels.instance }} has been due for {{ $value | humanizeDuration }}
          description: See docs/operate/runbook.md, "A view or consumer is blocked".
      - alert: SteadTopicsOverdue
        expr: stead_work_overdue_seconds{kind="topics"} > 900 unless on (job, instance) stead_paused == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A broker's message on {{ $labels.instance }} has been due for {{ $value | humanizeDuration }}
          description: See docs/operate/runbook.md, "A subscription is late".
      - alert: SteadReplicatedOverdue
        expr: stead_work_overdue_seconds{kind="replicated"} > 60
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The write of a replicated entity on {{ $labels.instance }} has been due for {{ $value | humanizeDuration }}
          description: See docs/operate/runbook.md, "Replicated changes are not stored".
      - alert: SteadWorkFails
        expr: increase(stead_work_failures_total{kind!="topics"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Background work ({{ $labels.kind }}) keeps failing on {{ $labels.instance }}
          description: See docs/operate/runbook.md, "Background work fails".
      - alert: SteadDeadLettersWait
        expr: max by (job) (max_over_time(stead_dead_letters[5m])) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} dead letters of {{ $labels.job }} wait for an operator"
          description: See docs/operate/runbook.md, "Dead letters".
      - alert: SteadConsumerMissedEvents
        expr: max by (job, group) (stead_consumer_gaps) > 0
        labels: {severity: critical}
        annotations:
          summary: The group {{ $labels.group }} has missed events
          description: See docs/operate/runbook.md, "A view or consumer has missed events".
  - name: stead-cluster
    rules:
      - alert: SteadShardHalted
        expr: sum by (instance) (increase(stead_shards_halted_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: The database lacks acknowledged events; {{ $labels.instance }} halted their shards
          description: The entities of these shards are not served. See docs/operate/runbook.md, "A shard is halted".
      - alert: SteadRevisionLost
        expr: sum by (instance) (increase(stead_revisions_lost_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: The database lost a deployment; {{ $labels.instance }} serves other code now
          description: Deploy it again. See docs/operate/runbook.md, "A deployment was lost".
      - alert: SteadPaused
        expr: max by (job) (stead_paused) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Effects, timers and consumers of {{ $labels.job }} are paused
          description: They wait for an operator. See docs/operate/runbook.md, "Work is paused".
      - alert: SteadShardsWithoutOwner
        expr: >-
          sum by (job) (stead_shards_held)
          < max_over_time(sum by (job) (stead_shards_held)[1h:30s])
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Some shards of {{ $labels.job }} have no owner; {{ $value }} have one
          description: See docs/operate/runbook.md, "A shard has no owner".
      - alert: SteadCallsWait
        expr: min_over_time(stead_waiting_calls[30s]) > 0
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} calls on {{ $labels.instance }} wait for the owner of their shard"
          description: See docs/operate/runbook.md, "A shard has no owner".
      - alert: SteadStoreContradicts
        expr: stead_ownership_faults_total > 0
        labels: {severity: critical}
        annotations:
          summary: The store contradicts an earlier state that {{ $labels.instance }} saw
          description: See docs/operate/runbook.md, "The store contradicts itself".
      - alert: SteadNodeFenced
        expr: sum by (job) (increase(stead_nodes_fenced_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: A node of {{ $labels.job }} was declared dead
          description: See docs/operate/runbook.md, "A node was fenced".
      - alert: SteadStoreKeepsDeadRows
        expr: >-
          max by (job) (stead_store_dead_shard_rows) > 10000
          > 100 * sum by (job) (stead_shards_held)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Commits of {{ $labels.job }} get slower, because PostgreSQL keeps old rows
          description: See docs/operate/runbook.md, "Commits are slow".
      - alert: SteadHandOffSlow
        expr: histogram_quantile(0.99, sum by (job, le) (rate(stead_shard_pause_seconds_bucket[15m]))) > 1
        labels: {severity: warning}
        annotations:
          summary: Shards of {{ $labels.job }} are unavailable for {{ $value | humanizeDuration }} while they move
          description: See docs/operate/runbook.md, "Commits are slow".
      - alert: SteadPeersRefused
        expr: sum by (instance) (rate(stead_peer_handshakes_refused_total[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses connections to its peer port"
          description: See docs/operate/runbook.md, "Refused a connection to the peer port".
