//! The metrics. The admin port serves them in the Prometheus text format. All their names begin with
//! `stead_`.

mod totals;

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::{Family, MetricConstructor};
pub use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Metric, Registry, Unit};

use crate::Code;
use crate::limits::{TIME_BUCKET_FIRST, TIME_BUCKETS};

pub use totals::NodeTotals;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct CommandLabels {
    pub service: Arc<str>,
    pub method: Arc<str>,
    /// Of a command: a gRPC status code's name, `ok` included.
    pub result: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct MethodLabels {
    pub service: Arc<str>,
    pub method: Arc<str>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct TypeLabels {
    pub service: Arc<str>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct WorkflowLabels {
    pub service: Arc<str>,
    pub state: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct DeletionLabels {
    pub service: Arc<str>,
    pub reason: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct MoveLabels {
    pub service: Arc<str>,
    pub reason: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct CrashLabels {
    pub service: Arc<str>,
    pub what: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct EffectLabels {
    pub service: Arc<str>,
    /// A gRPC status code's name, `ok` included.
    pub result: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct HttpLabels {
    pub prefix: Arc<str>,
    pub status: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct ResultLabels {
    pub result: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct PeerLabels {
    /// `in` or `out`.
    pub direction: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct RefusedLabels {
    pub reason: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct GroupLabels {
    pub group: Arc<str>,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
pub struct TopicLabels {
    pub group: Arc<str>,
    pub result: &'static str,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
pub struct WorkLabels {
    pub kind: &'static str,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
pub struct LimitLabels {
    pub limit: Arc<str>,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
pub struct DroppedLabels {
    pub work: &'static str,
    pub reason: &'static str,
}

/// Makes histograms of times.
#[derive(Clone)]
pub struct Seconds;

impl MetricConstructor<Histogram> for Seconds {
    fn new_metric(&self) -> Histogram {
        Histogram::new(exponential_buckets(TIME_BUCKET_FIRST.as_secs_f64(), 2.0, TIME_BUCKETS))
    }
}

/// Declares the metrics. The name of each field is the metric's name, and its comment the help
/// text. A name that ends in `_seconds` has that unit.
macro_rules! metrics {
    ($(#[doc = $help:literal] $name:ident: $type:ty $(= $new:expr)?,)*) => {
        /// Cheap to clone.
        #[derive(Clone)]
        pub struct Metrics {
            registry: Arc<Registry>,
            $(#[doc = $help] pub $name: $type,)*
        }

        impl Default for Metrics {
            fn default() -> Self {
                let mut registry = Registry::with_prefix("stead");
                $(
                    let $name: $type = metrics!(@new $($new)?);
                    register(&mut registry, stringify!($name), $help, $name.clone());
                )*
                Self { registry: Arc::new(registry), $($name),* }
            }
        }
    };
    (@new) => { Default::default() };
    (@new $new:expr) => { $new };
}

fn register(registry: &mut Registry, name: &str, help: &str, metric: impl Metric) {
    // The registry adds the full stop.
    let help = help.trim().trim_end_matches('.');
    match name.strip_suffix("_seconds") {
        Some(name) => registry.register_with_unit(name, help, Unit::Seconds, metric),
        None => registry.register(name, help, metric),
    }
}

metrics! {
    /// Commands answered, by result.
    commands: Family<CommandLabels, Counter>,
    /// Time from a command's arrival to its answer.
    command_seconds: Family<TypeLabels, Histogram, Seconds> = Family::new_with_constructor(Seconds),
    /// The sum of the times from the arrival of commands to their answers, by method.
    response_seconds: Family<MethodLabels, Counter<f64, AtomicU64>>,
    /// Time in which functions ran, without the time that they waited.
    function_seconds: Family<MethodLabels, Counter<f64, AtomicU64>>,
    /// Bytes that commands handed to the journal.
    written_bytes: Family<MethodLabels, Counter>,
    /// Entities loaded into memory.
    activations: Family<TypeLabels, Counter>,
    /// Time to load an entity and replay its events.
    activation_seconds: Family<TypeLabels, Histogram, Seconds> = Family::new_with_constructor(Seconds),
    /// Entities that left memory: idle, evicted, or replaced by a newer module.
    passivations: Family<TypeLabels, Counter>,
    /// Entities that left a shared instance: because they were `busy`, because it had `grown` near its limit, or because it was `full`.
    instance_moves: Family<MoveLabels, Counter>,
    /// Instances lost, by cause.
    crashes: Family<CrashLabels, Counter>,
    /// Times that the code of a workflow crashed when it was to continue, or could not replay its history.
    workflow_crashes: Family<TypeLabels, Counter>,
    /// Workflows that ended: `completed`, `failed`, `cancelled` or `terminated`.
    workflow_ends: Family<WorkflowLabels, Counter>,
    /// Unread signals, abandoned steps and skipped compensations of workflows.
    workflow_dropped: Family<TypeLabels, Counter>,
    /// Workflows that have not ended, by state. Only the owner of the first shard counts them.
    workflows: Family<WorkflowLabels, Gauge>,
    /// Entities that were `deleted`, `expired` or `erased`.
    deletions: Family<DeletionLabels, Counter>,
    /// Entities whose events were `purged`, `trimmed` or `erased`, tombstones that were `removed`, and attempts that were `postponed` or `failed`.
    purges: Family<ResultLabels, Counter>,
    /// Responses that were delayed, because their commands cause expiries or purges faster than the node does them.
    retention_delays: Counter,
    /// Events applied by activations.
    replayed_events: Family<TypeLabels, Counter>,
    /// Snapshots stored.
    snapshots: Family<TypeLabels, Counter>,
    /// Entities in memory.
    hot_entities: Gauge,
    /// Memory that entities take: the pages that their instances have touched, and the host's part.
    hot_bytes: Gauge,
    /// Commands queued, running or waiting for their commit.
    commands_in_flight: Gauge,
    /// Effects of actions, by the action's service and by result.
    action_effects: Family<EffectLabels, Counter>,
    /// Calls, sleeps, requests and reads that running actions have started, and whose results they have not taken.
    action_tasks: Gauge,
    /// Streamed HTTP responses that the host is receiving for actions.
    action_open_bodies: Gauge,
    /// Responses of HTTP handlers and static files, by prefix and status.
    http_responses: Family<HttpLabels, Counter>,
    /// Calls whose answers are streaming.
    streams: Gauge,
    /// Callers of live methods.
    live_callers: Gauge,
    /// Answers of live methods that differed from the ones before.
    live_answers: Counter,
    /// Editors that are connected to shared documents.
    document_editors: Gauge,
    /// Connections to entities that this node holds.
    entity_connections: Gauge,
    /// Messages from and to those connections, by direction. A broadcast counts once for each connection.
    connection_messages: Family<PeerLabels, Counter>,
    /// Ends of those connections: the client left, the entity closed it, a message failed, the client was slow, or the host lost it.
    connection_ends: Family<ResultLabels, Counter>,
    /// Commands that tell this node's entities of a close: done, failed and tried again, or dropped with their entity or method.
    connection_closes: Family<ResultLabels, Counter>,
    /// Messages of streamed requests that actions received.
    stream_messages_in: Counter,
    /// Messages of streamed answers that actions sent.
    stream_messages_out: Counter,
    /// Tries to deliver effects, by result.
    effects: Family<ResultLabels, Counter>,
    /// Effects in memory that are not delivered yet.
    outbox_effects: Gauge,
    /// Calls that run under a declared rate or concurrency, by limit.
    limit_running: Family<LimitLabels, Gauge>,
    /// Effects, steps and callers that wait for a declared rate or concurrency, by limit.
    limit_waiting: Family<LimitLabels, Gauge>,
    /// Calls that could not wait for a declared rate or concurrency, and were told to come again, by limit.
    limit_deferred: Family<LimitLabels, Counter>,
    /// How far the machine's clock is ahead of the store's time.
    clock_skew_seconds: Gauge<f64, AtomicU64>,
    /// The jump of the store's clock, or the outage, that deletions do not count yet.
    clock_unconfirmed_seconds: Gauge<f64, AtomicU64>,
    /// Expired receipts that are kept for work which may repeat their calls. Only the owner of the first shard counts them.
    receipts_held: Gauge,
    /// Dead letters in the store. Only the owner of the first shard counts them.
    dead_letters: Gauge,
    /// Pieces of work that will never be done, by kind and by reason: `operator`, `cancellation`, `deletion` or `erasure`.
    dropped_work: Family<DroppedLabels, Counter>,
    /// How long the oldest work in this node's shards has been due, by kind.
    work_overdue_seconds: Family<WorkLabels, Gauge<f64, AtomicU64>>,
    /// Steps of background work that failed, as when the store is away, by kind.
    work_failures: Family<WorkLabels, Counter>,
    /// Attempts of due timers: fired counts each command that began, and failed each attempt that failed.
    timers: Family<ResultLabels, Counter>,
    /// Timers in memory: those that are due within the next minute.
    timers_pending: Gauge,
    /// Time from when a timer was due until its command began.
    timer_late_seconds: Histogram = Seconds.new_metric(),
    /// Runs of schedules, by result: started, skipped, succeeded, rejected.
    schedule_runs: Family<CommandLabels, Counter>,
    /// Commands that were forwarded to another function, by result.
    command_forwards: Family<ResultLabels, Counter>,
    /// Attempts of atomic commands whose home is at this node, by result.
    atomic_attempts: Family<ResultLabels, Counter>,
    /// Outcomes of atomic commands that this node had to find out, by result.
    atomic_inquiries: Family<ResultLabels, Counter>,
    /// Entities that are locked as participants of atomic commands.
    atomic_locked_entities: Gauge,
    /// Rows of a journal commit.
    commit_rows: Histogram = Histogram::new(exponential_buckets(1.0, 2.0, 13)),
    /// Bytes handed to the journal.
    commit_bytes: Counter,
    /// Time that a journal commit took.
    commit_seconds: Histogram = Seconds.new_metric(),
    /// Writes waiting for a commit.
    commit_queue: Gauge,
    /// Commits that failed.
    commit_failures: Counter,
    /// Commits whose outcome was looked up after a connection was lost.
    commits_reconciled: Counter,
    /// Shards halted by this node because acknowledged events are missing.
    shards_halted: Counter,
    /// Live revisions that the store had lost, as in a fail-over.
    revisions_lost: Counter,
    /// 1 while effects, timers and consumers wait for `stead store resume`.
    paused: Gauge,
    /// Open connections of the services port.
    connections: Gauge,
    /// Connections closed because there were too many.
    connections_refused: Counter,
    /// Commands sent to other nodes, by result.
    forwards: Family<ResultLabels, Counter>,
    /// Time that another node took to answer a command.
    forward_seconds: Histogram = Seconds.new_metric(),
    /// Commands that wait for the owner of their shard.
    waiting_calls: Gauge,
    /// Open connections between nodes, by direction.
    peer_connections: Family<PeerLabels, Gauge>,
    /// Connections to the peer port that failed before a TLS session.
    peer_handshakes_refused: Counter,
    /// Old rows of the table shard that PostgreSQL has not removed, by its statistics.
    store_dead_shard_rows: Gauge,
    /// Shards that this node owns.
    shards_held: Gauge,
    /// Free shards that this node claimed.
    shards_claimed: Counter,
    /// Shards that this node handed over to others.
    shards_handed_over: Counter,
    /// Shards that others took from this node.
    shards_lost: Counter,
    /// Time from a shard's last command here until its next owner had taken it.
    shard_pause_seconds: Histogram = Seconds.new_metric(),
    /// Nodes that this one declared dead.
    nodes_fenced: Counter,
    /// How often this node registered in the store since its process began.
    registrations: Counter,
    /// How long this node may still answer from memory without renewing its lease.
    lease_remaining_seconds: Gauge<f64, AtomicU64>,
    /// Rows of the store that contradict earlier ones; must be 0.
    ownership_faults: Counter,
    /// Nodes that seem alive to this one, itself included.
    members_alive: Gauge,
    /// Packets between members that were dropped, by reason.
    gossip_packets_refused: Family<RefusedLabels, Counter>,
    /// Replicated entities in memory.
    replicated_entities: Gauge,
    /// Memory counted for replicated entities.
    replicated_bytes: Gauge,
    /// Changes of replicated entities that wait for other nodes.
    replicated_waiting_bytes: Gauge,
    /// Changes of replicated entities that other nodes have confirmed.
    replicated_changes_sent: Counter,
    /// Changes of replicated entities that came from other nodes.
    replicated_changes_received: Counter,
    /// Changes of replicated entities that were refused, by reason.
    replicated_refused: Family<RefusedLabels, Counter>,
    /// Comparisons of all replicated entities with another node, by result: equal, different, failed.
    replicated_comparisons: Family<ResultLabels, Counter>,
    /// Events that groups have consumed.
    consumed_events: Family<GroupLabels, Counter>,
    /// Events that a group failed to consume, each try counted.
    consumer_faults: Family<GroupLabels, Counter>,
    /// Steps of a group that stored nothing, as when the query database is away or locked.
    consumer_step_failures: Family<GroupLabels, Counter>,
    /// Entities that lag behind in a group, in the shards of this node.
    consumer_laggards: Family<GroupLabels, Gauge>,
    /// Gaps that a consumer group or view has met in the events, until an operator accepts them.
    consumer_gaps: Family<GroupLabels, Gauge>,
    /// Messages of brokers, by result: delivered, skipped, failed (an attempt), dead_letter, published, refused.
    topic_messages: Family<TopicLabels, Counter>,
    /// Messages that a subscription has not acknowledged. Only the node that reads it has this.
    topic_behind: Family<GroupLabels, Gauge>,
    /// 1 while a subscription cannot read its topic, or a part of it. Only the node that reads it has this.
    topic_stalled: Family<GroupLabels, Gauge>,
    /// How often the broker has removed unread messages of a subscription, until an operator accepts that.
    topic_gaps: Family<GroupLabels, Gauge>,
    /// Attempts to read or to publish that failed because of the broker or the connection.
    broker_faults: Family<GroupLabels, Counter>,
    /// Spans of traces, by what became of them: exported, refused, queue_full, not_delivered.
    spans: Family<ResultLabels, Counter>,
    /// Records of the access log, by what became of them: exported, refused, queue_full, not_delivered.
    access_records: Family<ResultLabels, Counter>,
    /// Data points of metrics for the collector, by what became of them: exported, refused, not_delivered.
    metric_points: Family<ResultLabels, Counter>,
}

/// The metrics of one method. They are looked up once, so that counting a command needs no map.
pub struct CommandMetrics {
    service: Arc<str>,
    method: Arc<str>,
    commands: Family<CommandLabels, Counter>,
    seconds: Histogram,
    response_seconds: Counter<f64, AtomicU64>,
    function_seconds: Counter<f64, AtomicU64>,
    written_bytes: Counter,
    /// By status code. A result is added when it first happens, so the text does not list it
    /// before.
    results: [OnceLock<Counter>; Code::COUNT],
}

impl CommandMetrics {
    /// Counts what a command took of the node.
    pub fn ran(&self, took: Duration, written_bytes: u64) {
        self.function_seconds.inc_by(took.as_secs_f64());
        if written_bytes > 0 {
            self.written_bytes.inc_by(written_bytes);
        }
    }

    /// Counts a command that was answered.
    pub fn answered(&self, result: Code, took: Duration) {
        let seconds = took.as_secs_f64();
        self.seconds.observe(seconds);
        self.response_seconds.inc_by(seconds);
        self.ended(result);
    }

    /// Counts a stream that ended, without the time that it took.
    pub fn ended(&self, result: Code) {
        self.results[result.number() as usize]
            .get_or_init(|| {
                let labels = CommandLabels {
                    service: self.service.clone(),
                    method: self.method.clone(),
                    result: result.name(),
                };
                self.commands.get_or_create_owned(&labels)
            })
            .inc();
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct MethodTotals {
    pub calls: u64,
    /// By the function, or because the request was wrong.
    pub refused: u64,
    /// The host could not do what it was asked.
    pub failed: u64,
    /// From the arrival of the calls to their answers. Streams add nothing.
    pub response_seconds: f64,
    pub function_seconds: f64,
    pub written_bytes: u64,
}

/// Counts something in a gauge until it is dropped.
pub struct Gauged(Gauge);

impl Gauged {
    pub fn new(gauge: &Gauge) -> Self {
        gauge.inc();
        Self(gauge.clone())
    }
}

impl Drop for Gauged {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl Metrics {
    /// The caller keeps them beside the method.
    pub fn command(&self, service: &Arc<str>, method: &Arc<str>) -> CommandMetrics {
        let labels = TypeLabels { service: service.clone() };
        let of_method = MethodLabels { service: service.clone(), method: method.clone() };
        CommandMetrics {
            response_seconds: self.response_seconds.get_or_create_owned(&of_method),
            function_seconds: self.function_seconds.get_or_create_owned(&of_method),
            written_bytes: self.written_bytes.get_or_create_owned(&of_method),
            service: service.clone(),
            method: method.clone(),
            commands: self.commands.clone(),
            seconds: self.command_seconds.get_or_create_owned(&labels),
            results: Default::default(),
        }
    }

    /// What a method has done since the node started.
    pub fn totals(&self, service: &Arc<str>, method: &Arc<str>) -> MethodTotals {
        let labels = MethodLabels { service: service.clone(), method: method.clone() };
        let mut totals = MethodTotals {
            response_seconds: self.response_seconds.get(&labels).map_or(0.0, |sum| sum.get()),
            function_seconds: self.function_seconds.get(&labels).map_or(0.0, |it| it.get()),
            written_bytes: self.written_bytes.get(&labels).map_or(0, |it| it.get()),
            ..MethodTotals::default()
        };
        for code in (0..Code::COUNT as u32).filter_map(Code::from_u32) {
            let MethodLabels { service, method } = labels.clone();
            let labels = CommandLabels { service, method, result: code.name() };
            let count = self.commands.get(&labels).map_or(0, |it| it.get());
            totals.calls += count;
            if code.is_failure() {
                totals.failed += count;
            } else if code != Code::Ok {
                totals.refused += count;
            }
        }
        totals
    }

    /// The Prometheus (OpenMetrics) text.
    pub fn render(&self) -> String {
        render(&self.registry)
    }
}

fn render(registry: &Registry) -> String {
    let mut text = String::new();
    // Writing to a String cannot fail.
    let _ = prometheus_client::encoding::text::encode(&mut text, registry);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_counted_by_service_method_and_result() {
        let metrics = Metrics::default();
        let add = metrics.command(&"shop.Cart".into(), &"Add".into());
        add.answered(Code::Ok, Duration::from_millis(3));
        add.answered(Code::Ok, Duration::from_millis(3));
        add.answered(Code::Unavailable, Duration::from_millis(3));
        add.ran(Duration::from_millis(500), 7);
        let totals = metrics.totals(&"shop.Cart".into(), &"Add".into());
        assert_eq!((totals.calls, totals.refused, totals.failed), (3, 0, 1));
        assert_eq!((totals.function_seconds, totals.written_bytes), (0.5, 7));
        assert_eq!((totals.response_seconds * 1e3).round(), 9.0);
        let text = metrics.render();
        for line in [
            r#"stead_commands_total{service="shop.Cart",method="Add",result="ok"} 2"#,
            r#"stead_commands_total{service="shop.Cart",method="Add",result="unavailable"} 1"#,
            r#"stead_command_seconds_count{service="shop.Cart"} 3"#,
        ] {
            assert!(text.contains(line), "{line} is missing in\n{text}");
        }
    }
}
