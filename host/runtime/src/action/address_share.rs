//! Keeps one address from taking all instances, permits, streams or memory of an HTTP handler.
//!
//! The shares are large, because an office or a proxy that is not trusted has one address for many clients.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, SemaphorePermit};

use crate::action::caller_link::CallerLink;
use crate::action::stream::{Input, Messages};
use crate::limits;
use stead_common::budget::network_of;
use stead_common::{InFlightPermit, Status, clock};
use stead_registry::{HttpHandler, Service};

/// The identity of a handler, which its shares keep alive, and a client's network.
type AddressKey = (usize, IpAddr);

/// The addresses that have requests in hand. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct AddressShares(Arc<Mutex<AddressTable>>);

/// Each entry also counts its requests, running or waiting.
type AddressTable = HashMap<AddressKey, (usize, Arc<AddressUse>), foldhash::fast::RandomState>;

/// The requests of one address at one handler.
#[derive(Default)]
struct AddressUse {
    running: Arc<AtomicUsize>,
    streams: AtomicUsize,
    /// The received bytes of the uploads in hand, which the handler may keep in memory.
    upload_bytes: AtomicUsize,
    freed: Notify,
    /// Its share of a declared `concurrency`.
    permits: OnceLock<Semaphore>,
}

/// One request's access to the share of its address.
pub(super) struct AddressShare {
    shares: AddressShares,
    key: AddressKey,
    used: Arc<AddressUse>,
    service: Arc<Service>,
    upload_bytes: AtomicUsize,
}

/// The right to take an instance.
pub(super) struct AddressTurn(Arc<AddressShare>);

/// The right to keep an instance for as long as the client likes.
pub(super) struct HandlerStreamPlace {
    share: Arc<AddressShare>,
    _of_handler: InFlightPermit,
}

/// The rest of a request's body, which counts for its address.
pub(super) struct CountedUpload {
    pub(super) input: Input,
    pub(super) share: Arc<AddressShare>,
    pub(super) link: Arc<CallerLink>,
}

impl AddressShares {
    pub(super) fn enter(
        &self,
        service: &Arc<Service>,
        address: IpAddr,
    ) -> Result<Arc<AddressShare>, Status> {
        let handler = service.handler().map_or(0, |handler| Arc::as_ptr(handler).addr());
        let key = (handler, network_of(address));
        let mut table = self.0.lock();
        let (requests, used) = table.entry(key).or_default();
        if *requests >= limits::ACTION_CALLS_MAX {
            return Err(used_up("requests"));
        }
        *requests += 1;
        Ok(Arc::new(AddressShare {
            shares: self.clone(),
            key,
            used: used.clone(),
            service: service.clone(),
            upload_bytes: AtomicUsize::new(0),
        }))
    }
}

impl AddressShare {
    pub(super) fn new_link(&self) -> Arc<CallerLink> {
        Arc::new(CallerLink::of_address(self.used.running.clone()))
    }

    /// Waits while the address has its share of the instances.
    pub(super) async fn turn(self: Arc<Self>) -> Result<AddressTurn, Status> {
        let mut until = None;
        while !count_up_to(&self.used.running, self.requests_max()) {
            let until = *until.get_or_insert_with(|| clock::now() + limits::CALL_DEADLINE_DEFAULT);
            let mut freed = pin!(self.used.freed.notified());
            freed.as_mut().enable();
            if self.used.running.load(SeqCst) >= self.requests_max() {
                clock::until(until, freed).await.ok_or_else(|| used_up("requests"))?;
            }
        }
        Ok(AddressTurn(self))
    }

    /// Waits for the right to ask for a permit. A flood waits here, so other addresses pass it in the limiter's queue.
    pub(super) async fn permit_place(&self, concurrency: u32) -> Option<SemaphorePermit<'_>> {
        let permits = self.used.permits.get_or_init(|| Semaphore::new(permits_max(concurrency)));
        permits.acquire().await.ok()
    }

    /// Whether another address waits while this one has all permits, as it may of one or two.
    pub(super) fn blocks_others(&self, concurrency: u32) -> bool {
        let is_other = |key: &AddressKey| key.0 == self.key.0 && key.1 != self.key.1;
        permits_max(concurrency) == concurrency as usize
            && self.shares.0.lock().keys().any(is_other)
    }

    /// A stream also keeps a permit of the declared `concurrency`.
    pub(super) fn stream_place(
        self: &Arc<Self>,
        handler: &HttpHandler,
        concurrency: Option<u32>,
    ) -> Result<HandlerStreamPlace, Status> {
        let most = part(self.capacity(), limits::HANDLER_STREAMS_PERCENT);
        let of_handler = handler.streams.enter();
        if handler.streams.count() > most {
            let prefix = &handler.prefix;
            return Err(no_room(format!(
                "the handler of {prefix} streams {most} bodies on this node, and has no room for more; try again later"
            )));
        }
        self.check_memory()?;
        let mut streams_max = part(most, limits::ADDRESS_STREAMS_PERCENT);
        if let Some(concurrency) = concurrency {
            // One permit is left for the address's other requests.
            streams_max = streams_max.min(permits_max(concurrency).saturating_sub(1)).max(1);
        }
        if !count_up_to(&self.used.streams, streams_max) {
            return Err(used_up("streams"));
        }
        Ok(HandlerStreamPlace { share: self.clone(), _of_handler: of_handler })
    }

    /// The request's own upload does not count, so a single one is never refused.
    fn check_memory(&self) -> Result<(), Status> {
        let others =
            self.used.upload_bytes.load(SeqCst).saturating_sub(self.upload_bytes.load(SeqCst));
        let streams = self.used.streams.load(SeqCst);
        if others > 0
            && self.service.action_pool().is_some_and(|pool| pool.is_crowded_by(streams, others))
        {
            return Err(used_up("memory"));
        }
        Ok(())
    }

    /// At least two, so that a client's stream does not block its other requests.
    fn requests_max(&self) -> usize {
        part(self.capacity(), limits::ADDRESS_REQUESTS_PERCENT).max(2)
    }

    fn capacity(&self) -> usize {
        self.service.action_pool().map_or(0, |pool| pool.capacity())
    }
}

impl Messages for CountedUpload {
    fn next(&mut self) -> BoxFuture<'_, Option<Result<Bytes, Status>>> {
        Box::pin(async {
            let piece = self.input.next().await?;
            Some(piece.and_then(|piece| {
                self.share.check_memory()?;
                self.share.used.upload_bytes.fetch_add(piece.len(), SeqCst);
                self.share.upload_bytes.fetch_add(piece.len(), SeqCst);
                self.link.count_body(piece.len());
                Ok(piece)
            }))
        })
    }
}

impl Drop for AddressShare {
    fn drop(&mut self) {
        self.used.upload_bytes.fetch_sub(*self.upload_bytes.get_mut(), SeqCst);
        let mut table = self.shares.0.lock();
        if let Entry::Occupied(mut entry) = table.entry(self.key) {
            let (requests, _) = entry.get_mut();
            *requests -= 1;
            if *requests == 0 {
                entry.remove();
            }
        }
    }
}

impl Drop for AddressTurn {
    fn drop(&mut self) {
        self.0.used.running.fetch_sub(1, SeqCst);
        self.0.used.freed.notify_one();
    }
}

impl Drop for HandlerStreamPlace {
    fn drop(&mut self) {
        self.share.used.streams.fetch_sub(1, SeqCst);
    }
}

/// False if the count is at its limit.
fn count_up_to(count: &AtomicUsize, most: usize) -> bool {
    count.fetch_update(SeqCst, SeqCst, |count| (count < most).then_some(count + 1)).is_ok()
}

/// Two if there are two, so that a client's stream does not block its other requests.
fn permits_max(concurrency: u32) -> usize {
    let all = concurrency as usize;
    part(all, limits::ADDRESS_REQUESTS_PERCENT).max(all.min(2))
}

fn part(whole: usize, percent: usize) -> usize {
    (whole * percent / 100).max(1)
}

fn used_up(thing: &str) -> Status {
    no_room(format!(
        "this address has its whole share of the handler's {thing}; try again later. If it is a proxy, name it in --trusted-proxies"
    ))
}

fn no_room(sentence: String) -> Status {
    Status::unavailable(sentence).with_retry_after(limits::HANDLER_STREAM_WAIT_MAX)
}
