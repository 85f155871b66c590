//! Makes the calls for the messages of one reading: those for one entity in order, and many entities at once.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, mpsc};

use crate::limits;
use crate::request::Request;
use crate::topic::backlog::UnfinishedMessage;
use crate::topic::framing::KeyReading;
use crate::topic::handler::{MessageHandler, Subscribers};
use crate::topic::key_doubts::KeyDoubts;
use crate::topic::message::ReceivedMessage;
use crate::topic::progress::ReadingProgress;
use crate::topic::removals::{UnreadAtRemoval, was_unread};
use crate::topic::shown_keys::ShownKeys;
use crate::topic::stray_keys::{KeyVerdict, StrayKeys};
use crate::topic::{false_rows, false_values, tombstones};
use stead_common::broker::{Delivery, DeliveryTicket, TopicEvent, TopicLog};
use stead_common::{Code, Fence, LogThrottle, Status, clock};
use stead_journal::StoreError;
use stead_registry::TOMBSTONE;
use stead_registry::removed_targets::WorkTarget;

pub struct MessageLanes<'a> {
    handler: &'a MessageHandler,
    group: &'a Arc<str>,
    fence: Fence,
    keys: KeyReading,
    strays: StrayKeys,
    doubts: KeyDoubts,
    shown: ShownKeys,
    /// The log at the start. Only a message that it had then can come again, or be a dead letter.
    log: &'a TopicLog,
    unread: &'a [UnreadAtRemoval],
    had_dead_letters: bool,
    calls: Semaphore,
    subscribers: Mutex<Arc<Subscribers>>,
    /// Why a message is being retried.
    fault: &'a Mutex<Option<String>>,
    /// The messages that have set it. It stays while there is one, because it also holds their receipts.
    faulty: AtomicUsize,
    warnings: LogThrottle<&'static str>,
}

struct QueuedMessage {
    message: ReceivedMessage,
    ticket: DeliveryTicket,
    at_ms: u64,
    /// None if its order does not matter.
    lane: Option<String>,
    /// As the revision of this generation reads it.
    read: (u64, Result<Option<Request>, Status>),
    verdict: KeyVerdict,
    /// The warnings that were known when it was read.
    doubts: Vec<&'static str>,
    bytes: usize,
    _unfinished: UnfinishedMessage,
}

impl<'a> MessageLanes<'a> {
    pub fn new(
        handler: &'a MessageHandler,
        (group, fence): (&'a Arc<str>, Fence),
        (keys, strays): (KeyReading, StrayKeys),
        log: &'a TopicLog,
        unread: &'a [UnreadAtRemoval],
        had_dead_letters: bool,
        fault: &'a Mutex<Option<String>>,
    ) -> Self {
        let subscribers = Mutex::new(Arc::new(Subscribers::of(&handler.registry.live(), group)));
        let (calls, warnings) =
            (Semaphore::new(limits::SUBSCRIPTION_CALLS_AT_ONCE), LogThrottle::default());
        let faulty = AtomicUsize::new(0);
        Self {
            handler,
            group,
            fence,
            keys,
            strays,
            doubts: KeyDoubts::default(),
            shown: ShownKeys::default(),
            log,
            unread,
            had_dead_letters,
            calls,
            subscribers,
            fault,
            faulty,
            warnings,
        }
    }

    /// Reads until `ending` is ready or the events end, and then goes on for a moment with what it has.
    pub async fn run(
        &self,
        mut events: mpsc::Receiver<TopicEvent>,
        progress: &ReadingProgress,
        ending: impl Future<Output = ()>,
    ) {
        let mut waiting: HashMap<String, VecDeque<QueuedMessage>> = HashMap::new();
        let (mut running, mut ending) = (FuturesUnordered::new(), std::pin::pin!(ending));
        let (mut held, mut held_bytes, mut until) = (0, 0, None);
        while until.is_none() || held > 0 {
            let has_room = held < limits::SUBSCRIPTION_MESSAGES_MAX
                && held_bytes < limits::SUBSCRIPTION_BYTES_MAX;
            let is_open = until.is_none();
            let is_over =
                async { tokio::time::sleep_until(until.unwrap_or_else(clock::now)).await };
            let has_ended = tokio::select! {
                () = is_over, if !is_open => return,
                () = &mut ending, if is_open => true,
                Some(ended) = running.next() => {
                    let QueuedMessage { ticket, lane, bytes, .. } = ended;
                    (held, held_bytes) = (held - 1, held_bytes - bytes);
                    progress.finish(ticket);
                    if let Some(lane) = lane {
                        match waiting.get_mut(&lane).and_then(VecDeque::pop_front) {
                            Some(next) => running.push(self.finish(next)),
                            None => _ = waiting.remove(&lane),
                        }
                    }
                    false
                }
                // Without a lease, another node may have earlier messages for the same entities.
                event = events.recv(), if is_open && has_room => match event.filter(|_| self.is_owner()) {
                    None => true,
                    Some(event) => {
                        if matches!(event, TopicEvent::Removed { .. }) {
                            self.strays.note_gap();
                        }
                        let Some(delivery) = progress.admit(event) else { continue };
                        if delivery.data.is_none() && delivery.fault.is_none() && self.ignores_tombstones() {
                            self.skip_tombstone(&delivery);
                            progress.finish(delivery.ticket);
                            continue;
                        }
                        let queued = self.queued(delivery);
                        (held, held_bytes) = (held + 1, held_bytes + queued.bytes);
                        match queued.lane.as_ref().and_then(|lane| waiting.get_mut(lane)) {
                            Some(lane) => lane.push_back(queued),
                            None => {
                                waiting.extend(queued.lane.clone().map(|lane| (lane, VecDeque::new())));
                                running.push(self.finish(queued));
                            }
                        }
                        false
                    }
                },
            };
            if has_ended {
                events.close();
                until = Some(clock::now() + limits::SUBSCRIPTION_DRAIN_MAX);
            }
        }
    }

    fn was_in_log(&self, ticket: DeliveryTicket) -> bool {
        match self.log.partitions.get(&ticket.partition.unwrap_or(0)) {
            Some(Ok(kept)) => ticket.offset < kept.end,
            _ => true,
        }
    }

    fn ignores_tombstones(&self) -> bool {
        self.subscribers().skip_tombstones()
            && !self.handler.registry.live().removed.has(&WorkTarget::reader(self.group, TOMBSTONE))
    }

    fn skip_tombstone(&self, delivery: &Delivery) {
        self.handler.publisher.count(self.group, "skipped");
        if let Some(reason) = tombstones::doubt_of_event(delivery)
            && let Some(left_out) = self.warnings.admit(&reason, clock::now())
        {
            tracing::warn!(group = &**self.group, at = %delivery.ticket, reason, left_out, "a message is skipped");
        }
    }

    /// Whether a change of the code has removed the message's method since it was published.
    fn has_lost_method(&self, kind: &str, ticket: DeliveryTicket, at_ms: u64) -> bool {
        let live = self.handler.registry.live();
        let removals = live.removed.of_group(self.group, live.revision);
        removals.into_iter().any(|removal| {
            removal.target.takes(kind) && was_unread(self.unread, removal, self.log, ticket, at_ms)
        })
    }

    fn is_owner(&self) -> bool {
        let shards = self.handler.journal.owned_shards();
        shards.served(self.fence.shard) == Some(self.fence.epoch) && shards.lease_holds()
    }

    fn subscribers(&self) -> Arc<Subscribers> {
        let (live, mut known) = (self.handler.registry.live(), self.subscribers.lock());
        if known.generation != live.generation {
            *known = Arc::new(Subscribers::of(&live, self.group));
        }
        known.clone()
    }

    fn queued(&self, mut delivery: Delivery) -> QueuedMessage {
        let mut doubts = Vec::from_iter(tombstones::doubt_of_event(&delivery));
        let mut message = ReceivedMessage::of(self.group, self.keys, &mut delivery);
        // The clock of a broker or a publisher must not make a new message older than an erasure.
        let now_ms = clock::unix_ms();
        if !self.was_in_log(delivery.ticket) || message.origin_ms > now_ms {
            message.origin_ms = now_ms;
        }
        let subscribers = self.subscribers();
        self.shown.name_tombstone(&mut message);
        let read = subscribers.request(&message);
        let request = read.as_ref().ok().and_then(Option::as_ref);
        let lane = request.and_then(|request| match &request.method.key {
            Some(key) => key
                .read(&request.payload)
                .ok()
                .map(|id| tombstones::lane(&subscribers, &message, id).to_string()),
            None => message.subject().map(Into::into),
        });
        self.shown.note_row(&subscribers, &message, request);
        let verdict = self.strays.judge(&subscribers, &message, request);
        doubts.extend(request.and_then(|request| self.doubts.note(&message, request)));
        let bytes = 2 * message.content.size() + request.map_or(0, |it| it.payload.len());
        let Delivery { ticket, at_ms, .. } = delivery;
        QueuedMessage {
            message,
            ticket,
            at_ms,
            lane,
            read: (subscribers.generation, read),
            verdict,
            doubts,
            bytes,
            _unfinished: self.handler.backlog.add(),
        }
    }

    /// Returns when the message may be acknowledged.
    async fn finish(&self, mut queued: QueuedMessage) -> QueuedMessage {
        let (mut failures, mut counted, mut is_faulty, began) = (0, 0, false, clock::now());
        let result = loop {
            let status = match Box::pin(self.attempt(&mut queued, &mut counted)).await {
                Ok(result) => break result,
                Err(status) => status,
            };
            let pause = status.retry_pause(
                failures + 1,
                limits::EFFECT_BACKOFF_MIN,
                limits::EFFECT_BACKOFF_MAX,
            );
            if !status.is_wait() {
                failures += 1;
                self.handler.publisher.count(self.group, "failed");
                if let Some(left_out) = self.warnings.admit(&"failed", clock::now()) {
                    tracing::warn!(group = &**self.group, at = %queued.ticket, %status, left_out, "a message is retried");
                }
            }
            if !status.is_wait() || began.elapsed() + pause > limits::GROUP_STALLED_AFTER {
                self.faulty.fetch_add(usize::from(!is_faulty), Relaxed);
                is_faulty = true;
                *self.fault.lock() =
                    Some(format!("the message with {} is retried: {status}", queued.ticket));
            }
            tokio::time::sleep(pause).await;
        };
        if is_faulty && self.faulty.fetch_sub(1, Relaxed) == 1 {
            *self.fault.lock() = None;
        }
        self.handler.publisher.count(self.group, result);
        queued
    }

    async fn find_row_of_tombstone(&self, queued: &mut QueuedMessage) -> Result<(), Status> {
        let Ok(Some(request)) = &queued.read.1 else { return Ok(()) };
        let subscribers = self.subscribers();
        let misses = tombstones::misses_its_row(
            &self.handler.journal,
            &subscribers,
            &queued.message,
            request,
        )
        .await;
        if misses.map_err(|error| Status::unavailable(error.to_string()))? {
            queued.message.keys.reading = KeyReading::Unwrapped;
            // The generation stays, so that the attempt notices a method that was removed.
            if queued.read.0 == subscribers.generation {
                queued.read.1 = subscribers.request(&queued.message);
            }
        }
        Ok(())
    }

    /// The retry of a dead letter does not come here, so an operator can deliver a message despite these checks.
    async fn call(&self, queued: &QueuedMessage, request: Request) -> Result<(), Status> {
        let QueuedMessage { message, verdict, doubts, .. } = queued;
        let journal = &self.handler.journal;
        let of_store = |error: StoreError| Status::unavailable(error.to_string());
        if let Some(cause) = false_rows::find(&request.method, &message.content) {
            if message.keys.reading == KeyReading::Unwrapped && request.method.key.is_some() {
                return Err(Status::failed_precondition(cause));
            }
            self.warn(cause, &request, cause);
        }
        if let Some(refusal) = &verdict.refusal {
            return Err(refusal.clone());
        }
        if let Some((subject, warning)) = &verdict.warning {
            self.warn(subject, &request, warning);
        }
        let found = self.doubts.find(journal, message, &request).await.map_err(of_store)?;
        for doubt in found.iter().chain(doubts) {
            self.warn(doubt, &request, doubt);
        }
        let input = request.method.descriptor.input();
        for value in false_values::find(&input, &message.content, &request.payload) {
            let reason = format!("the field {} {}", value.field.full_name(), value.cause);
            self.warn(value.cause, &request, &reason);
        }
        self.handler.call(self.group, message, request).await
    }

    /// Tells the node's log and `stead logs`.
    fn warn(&self, subject: &'static str, request: &Request, reason: &str) {
        let Some(left_out) = self.warnings.admit(&subject, clock::now()) else { return };
        let id = request.address().map(|address| address.id.to_string()).unwrap_or_default();
        tracing::warn!(group = &**self.group, id, reason, left_out, "a message may be misread");
        request.add_output(&id, Some(format!("{reason}\n")));
    }

    /// Returns the result for the metrics. `counted` are the attempts that the function itself has failed.
    async fn attempt(
        &self,
        queued: &mut QueuedMessage,
        counted: &mut u32,
    ) -> Result<&'static str, Status> {
        let _permit = self.calls.acquire().await;
        let stored =
            self.strays.store(&self.handler.journal, self.group, &mut queued.verdict).await;
        stored.map_err(|error| Status::unavailable(error.to_string()))?;
        self.find_row_of_tombstone(queued).await?;
        let dead_letter = || queued.message.dead_letter_id(queued.at_ms);
        // A rejection leaves no receipt, and the same call might succeed now.
        if self.had_dead_letters && self.was_in_log(queued.ticket) {
            let found = self.handler.journal.effect(dead_letter()).await;
            if found.map_err(|error| Status::unavailable(error.to_string()))?.is_some() {
                return Ok("skipped");
            }
        }
        let subscribers = self.subscribers();
        let had_method = matches!(queued.read.1, Ok(Some(_)));
        if queued.read.0 != subscribers.generation {
            queued.read = (subscribers.generation, subscribers.request(&queued.message));
        }
        if matches!(queued.read.1, Ok(None)) {
            let kind = queued.message.content.header("ce-type").unwrap_or_default();
            if had_method || self.has_lost_method(kind, queued.ticket, queued.at_ms) {
                let reason = "the subscription no longer has a method for the type of the message";
                queued.read.1 = Err(Status::failed_precondition(reason));
            }
        }
        let called = match queued.read.1.clone() {
            Ok(Some(request)) => self.call(queued, request).await,
            Ok(None) => {
                if let Some(left_out) = self.warnings.admit(&"skipped", clock::now()) {
                    let kind = queued.message.content.header("ce-type");
                    tracing::info!(
                        group = &**self.group,
                        kind,
                        left_out,
                        "no method takes the type of a message"
                    );
                }
                return Ok("skipped");
            }
            Err(status) => Err(status),
        };
        let Err(status) = called else { return Ok("delivered") };
        let attempts_max = match status.code {
            _ if !status.may_pass() => 1,
            _ if status.is_wait() => return Err(status),
            _ if status.is_rejection()
                || status.is_passed_on()
                || status.retry_after().is_some() =>
            {
                self.handler.attempts_max
            }
            // An outage is not the fault of the message, and a dead letter would let later ones pass it.
            Code::Unavailable | Code::Unimplemented => return Err(status),
            Code::Internal => limits::MESSAGE_CRASHES_MAX.min(self.handler.attempts_max),
            _ => self.handler.attempts_max,
        };
        *counted += 1;
        if *counted < attempts_max {
            return Err(status);
        }
        if self.handler.drop_if_erased(self.group, &queued.message).await? {
            return Ok("skipped");
        }
        let place = (dead_letter(), queued.ticket);
        self.handler
            .give_up((self.group, self.fence), place, &queued.message, (*counted, &status))
            .await?;
        if let Some(left_out) = self.warnings.admit(&"dead letter", clock::now()) {
            tracing::warn!(group = &**self.group, at = %queued.ticket, %status, left_out, "a message is a dead letter now");
        }
        Ok("dead_letter")
    }
}
