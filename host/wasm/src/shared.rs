//! A WebAssembly instance in which several entities of one type live.
//!
//! An interpreter takes megabytes, and the state of an entity a few kilobytes. So a module may ask
//! for many entities in each of its instances. They run one at a time. If one of them traps or
//! passes a limit, the WebAssembly instance is lost for all: the others have to be made anew
//! elsewhere. A call that finds the memory full fails as [`Failure::Crowded`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use tokio::sync::OwnedMutexGuard;
use wasmtime::Store;
use wasmtime::component::ResourceAny;

use crate::bindings::entity;
use crate::component::Component;
use crate::contract::InstanceLimits;
use crate::failure::Failure;
use crate::limits;
use crate::resident::{self, Extent};
use crate::store::{self, StoreData};
use stead_common::random::mix;

/// Cheap to clone.
#[derive(Clone)]
pub struct SharedInstance {
    inner: Arc<Inner>,
}

struct Inner {
    entity_type: Box<str>,
    /// What its clock shows outside of commands.
    now_ms: u64,
    running: Arc<tokio::sync::Mutex<Running>>,
    memories: Vec<Arc<Extent>>,
    /// The size of linear memory beyond which the state counts as large.
    large_bytes: usize,
    // Read without disturbing a call.
    memory_bytes: AtomicUsize,
    host_bytes: AtomicUsize,
    /// Of the trails of its entities.
    trail_bytes: AtomicUsize,
    entities: AtomicUsize,
    /// Counts every entity that the instance has held, also those that have left.
    entities_ever: AtomicUsize,
    is_lost: AtomicBool,
    /// Entities that are gone. The next call has the guest free them.
    gone: parking_lot::Mutex<Vec<ResourceAny>>,
}

/// The right to call the guest.
pub(crate) struct Running {
    pub(crate) store: Store<StoreData>,
    guest: entity::Guest,
    calls: u32,
    /// Whether it has held many handles. Their tables do not shrink.
    has_hoarded: bool,
}

impl SharedInstance {
    /// A fresh WebAssembly instance without any entity.
    pub fn start(
        component: &Component,
        entity_type: &str,
        limits: InstanceLimits,
    ) -> Result<Self, Failure> {
        Self::start_at(component, entity_type, limits, 0)
    }

    /// The same with a clock that shows `now_ms` to constructors and replays.
    pub fn start_at(
        component: &Component,
        entity_type: &str,
        limits: InstanceLimits,
        now_ms: u64,
    ) -> Result<Self, Failure> {
        let (started, memories) = resident::memories_made(|| component.entity(limits, entity_type));
        let (store, guest) = started?;
        let large_bytes =
            store.data().memory.bytes + limits.memory_bytes_max / limits::LARGE_STATE_PART;
        let running = Running { store, guest, calls: 0, has_hoarded: false };
        let inner = Inner {
            entity_type: entity_type.into(),
            now_ms,
            memories,
            large_bytes,
            trail_bytes: AtomicUsize::default(),
            memory_bytes: AtomicUsize::default(),
            host_bytes: AtomicUsize::default(),
            entities: AtomicUsize::default(),
            entities_ever: AtomicUsize::default(),
            is_lost: AtomicBool::default(),
            gone: parking_lot::Mutex::default(),
            running: Arc::new(tokio::sync::Mutex::new(running)),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    pub(crate) async fn claim(&self) -> OwnedMutexGuard<Running> {
        self.inner.running.clone().lock_owned().await
    }

    pub(crate) fn try_claim(&self) -> Option<OwnedMutexGuard<Running>> {
        self.inner.running.clone().try_lock_owned().ok()
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.inner.now_ms
    }

    /// The seed of an entity's constructor: its own, and the same at each activation.
    pub(crate) fn seed(&self, entity_id: &str) -> u64 {
        seed_of(&self.inner.entity_type, entity_id)
    }

    pub(crate) fn count_trail(&self, before: usize, now: usize) {
        self.inner.trail_bytes.fetch_add(now.wrapping_sub(before), Relaxed);
    }

    pub(crate) fn construct(
        &self,
        running: &mut Running,
        entity_id: &str,
        seed: u64,
    ) -> Result<ResourceAny, Failure> {
        let entity_type = &*self.inner.entity_type;
        self.inner.entities_ever.fetch_add(1, Relaxed);
        running.store.data_mut().memory.is_shared = self.has_had_several();
        let resource = self.call(running, limits::GUEST_HOSTCALL_BYTES_MAX, |guest, store| {
            store.data_mut().set_command(self.inner.now_ms, seed);
            guest.instance().call_constructor(store, entity_type, entity_id)
        })?;
        self.inner.entities.fetch_add(1, Relaxed);
        Ok(resource)
    }

    /// Runs one call into the guest. If it fails, the WebAssembly instance is lost.
    pub(crate) fn call<R>(
        &self,
        running: &mut Running,
        answer_bytes_max: usize,
        run: impl FnOnce(&entity::Guest, &mut Store<StoreData>) -> wasmtime::Result<R>,
    ) -> Result<R, Failure> {
        if self.is_lost() {
            return Err(Failure::Lost);
        }
        let Running { store, guest, calls, has_hoarded } = running;
        for resource in std::mem::take(&mut *self.inner.gone.lock()) {
            let freed = store::call(store, limits::GUEST_HOSTCALL_BYTES_MAX, |store| {
                resource.resource_drop(store)
            });
            if freed.is_err() {
                self.inner.is_lost.store(true, Relaxed);
                return Err(Failure::Lost);
            }
        }
        let answer = store::call(store, answer_bytes_max, |store| run(guest, store));
        self.inner.is_lost.fetch_or(answer.is_err(), Relaxed);
        // After the constructor, after the first commands, and then now and then.
        let is_due = calls.is_multiple_of(limits::MEMORY_COUNTED_EVERY_TURNS) || *calls == 2;
        *calls = calls.wrapping_add(1);
        let few = self.entities() + limits::GUEST_HANDLES_FEW;
        if is_due && answer.is_ok() && !*has_hoarded && store::holds_handles(store, few) {
            *has_hoarded = true;
            store.data_mut().memory.kept_bytes += store::HANDLES_BYTES;
        }
        let memory = &store.data().memory;
        self.inner.memory_bytes.store(memory.bytes, Relaxed);
        self.inner.host_bytes.store(memory.host_bytes(), Relaxed);
        answer
    }

    pub(crate) fn leave(&self, resource: ResourceAny) {
        self.inner.entities.fetch_sub(1, Relaxed);
        self.inner.gone.lock().push(resource);
    }

    /// Whether a call of an entity has failed.
    pub fn is_lost(&self) -> bool {
        self.inner.is_lost.load(Relaxed)
    }

    pub fn entities(&self) -> usize {
        self.inner.entities.load(Relaxed)
    }

    /// Whether it has had more than one entity, at the same time or not.
    pub fn has_had_several(&self) -> bool {
        self.inner.entities_ever.load(Relaxed) > 1
    }

    /// Whether its entities have taken so much memory that a copy of a state may exceed a limit.
    pub(crate) fn is_large(&self) -> bool {
        self.memory_bytes() > self.inner.large_bytes
    }

    /// Linear memory in use by all entities together, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.inner.memory_bytes.load(Relaxed)
    }

    /// What the instance takes beside its linear memories: globals, tables, resources and so on.
    pub fn host_bytes(&self) -> usize {
        self.inner.host_bytes.load(Relaxed)
    }

    /// The memory that all entities really take together.
    pub fn resident_bytes(&self) -> usize {
        let memories = self.inner.memories.iter().map(|memory| memory.resident_bytes());
        memories.sum::<usize>() + self.host_bytes() + self.inner.trail_bytes.load(Relaxed)
    }
}

pub(crate) fn seed_of(service: &str, entity_id: &str) -> u64 {
    let chunks = service.as_bytes().chunks(7).chain(entity_id.as_bytes().chunks(7));
    let word = |chunk: &[u8]| chunk.iter().fold(1, |word, byte| word << 8 | u64::from(*byte));
    chunks.fold(0, |seed, chunk| mix(seed ^ word(chunk)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{Guest, command, engine, instance_limits};
    use stead_common::Digest;

    const TYPE: &str = "test.v1.Counter";

    async fn shared(guest: Guest) -> SharedInstance {
        let module = guest.component();
        let loaded = engine().load(Digest::of(&module), module.into()).await;
        let component = loaded.expect("loads");
        SharedInstance::start(&component, TYPE, instance_limits()).expect("starts")
    }

    #[tokio::test]
    async fn entities_take_turns() {
        let shared = shared(Guest::new()).await;
        let mut one = shared.add("one").await.expect("is added");
        one.release();
        let mut other = shared.add("other").await.expect("is added");
        assert!(!one.try_claim());
        other.handle(&command(b"")).expect("answers").expect("accepts");
        other.release();
        assert!(one.try_claim());
        one.handle(&command(b"")).expect("answers").expect("accepts");
        assert_eq!((shared.entities(), one.memory_bytes()), (2, 64 * limits::KIB));
    }

    #[tokio::test]
    async fn a_trap_of_one_is_the_loss_of_the_others() {
        let shared = shared(Guest::new().with("handle", "unreachable")).await;
        let mut one = shared.add("one").await.expect("is added");
        one.release();
        let mut other = shared.add("other").await.expect("is added");
        assert!(matches!(other.handle(&command(b"")), Err(Failure::Trap { .. })));
        other.release();
        assert!(one.is_lost() && !other.is_lost());
        assert!(one.try_claim());
        assert_eq!(one.handle(&command(b"")).err(), Some(Failure::Lost));
        one.release();
        assert_eq!(shared.add("third").await.err(), Some(Failure::Lost));
    }

    #[tokio::test]
    async fn a_want_of_memory_is_the_fault_only_of_an_entity_that_was_always_alone() {
        let grow = "(drop (memory.grow (i32.const 2048)))";
        let too_large = Failure::Memory { max_bytes: instance_limits().memory_bytes_max };
        for (then, alone) in [("unreachable", Some(too_large)), ("(i32.const 16)", None)] {
            let guest = || Guest::new().with("handle", &format!("{grow} {then}"));
            let mut only = shared(guest()).await.add("only").await.expect("is added");
            assert_eq!(only.handle(&command(b"")).err(), alone);
            let used = shared(guest()).await;
            drop(used.add("earlier").await.expect("is added"));
            let mut later = used.add("later").await.expect("is added");
            assert_eq!(later.handle(&command(b"")).err(), Some(Failure::Crowded));
            assert!(later.is_displaced() && later.is_lost() && !only.is_displaced());
            assert_eq!(later.snapshot(), Err(Failure::Lost));
        }
    }

    #[tokio::test]
    async fn the_guest_frees_entities_that_are_gone() {
        let freed = "(global $freed (mut i32) (i32.const 0))
            (func (export \"stead:function/entity@0.1.0#[dtor]instance\") (param i32)
              (global.set $freed (i32.add (global.get $freed) (i32.const 1))))";
        let handle = "(i32.store (i32.const 512) (global.get $freed))
            (call $pair (i32.const 24) (i32.const 512) (i32.const 4)) (i32.const 16)";
        let guest = Guest::new().with_items(freed).with("handle", handle);
        let shared = shared(guest).await;
        let mut stays = shared.add("stays").await.expect("is added");
        stays.release();
        for id in ["one", "two"] {
            drop(shared.add(id).await.expect("is added"));
        }
        assert_eq!(shared.entities(), 1);
        stays.claim().await;
        let outcome = stays.handle(&command(b"")).expect("answers").expect("accepts");
        assert!(matches!(outcome.answer, crate::Answer::Reply(reply) if reply == [2, 0, 0, 0][..]));
    }
}
