//! An instance of a module's actions. It runs one call at a time, and serves the next one if the
//! call ended well and left no task behind: code that waits for one may hold a lock or a place in a queue.
//!
//! If the module imports `calls`, `tasks`, `http` or `wasi:http`, its calls may wait, so they run on a
//! stack of their own (a fiber). Otherwise they are as synchronous as an entity's.

use futures_util::FutureExt;
use wasmtime_wasi_http::p2::bindings::Proxy;

use crate::bindings::action;
use crate::component::{ActionIndices, Component};
use crate::contract::{Answer, Command, Conclusion, HostCalls, InstanceLimits};
use crate::convert;
use crate::failure::Failure;
use crate::granted::CallPlace;
use crate::limits;
use crate::pool::{Pooled, PooledInstance};
use crate::tasks::starter::CallStarter;
use crate::{slips, store, wasi_handler};
use stead_common::Status;

pub type ActionInstance = PooledInstance<ActionExports>;

pub enum ActionExports {
    Own(action::Guest),
    Wasi(Proxy),
}

impl Pooled for ActionInstance {
    async fn start(
        component: &Component,
        service: &str,
        limits: InstanceLimits,
    ) -> Result<Self, Failure> {
        let (pre, indices, waits) = component.action()?;
        let mut store = component.action_store(pre.engine(), limits, service);
        store::begin(&mut store, limits::GUEST_HOSTCALL_BYTES_MAX);
        store.data_mut().clock.on_fiber = waits;
        if waits {
            // The store keeps its fiber, with all of the stack that a call has touched.
            store.data_mut().memory.kept_bytes += limits::GUEST_STACK_BYTES;
        }
        let mut started = match waits {
            true => pre.instantiate_async(&mut store).await,
            false => pre.instantiate(&mut store),
        };
        if component.is_strict()
            && let Ok(instance) = &started
            && let Some(watch) = slips::watch(&mut store, instance)
        {
            let watching = if waits {
                watch.call_async(&mut store, ()).boxed().await
            } else {
                watch.call(&mut store, ())
            };
            started = watching.and(started);
        }
        let loaded = started.and_then(|instance| match indices {
            ActionIndices::Own(indices) => {
                indices.load(&mut store, &instance).map(ActionExports::Own)
            }
            ActionIndices::Wasi(indices) => {
                indices.load(&mut store, &instance).map(ActionExports::Wasi)
            }
        });
        let guest = store::end(&mut store, loaded)?;
        Ok(Self { store, guest, spent: false })
    }
}

impl ActionInstance {
    /// Whether calls may use `host_calls` and wait. If not, `handle` is ready at the first poll.
    pub fn waits(&self) -> bool {
        self.store.data().clock.on_fiber
    }

    /// From now on, the code that polls `handle` MUST [begin](CallStarter::begin) the guest's calls.
    pub fn starter(&mut self) -> CallStarter {
        self.store.data_mut().starter.get_or_insert_default().clone()
    }

    /// Handles one call. Dropping the future ends the guest where it waits.
    pub async fn handle(
        &mut self,
        service: &str,
        command: &Command,
        host_calls: Option<Box<dyn HostCalls>>,
    ) -> Result<Conclusion, Failure> {
        if std::mem::replace(&mut self.spent, true) {
            return Err(Failure::spent());
        }
        let data = self.store.data_mut();
        data.host_calls = host_calls;
        data.begin_command(command.now_ms, command.seed);
        if let Some(wasi) = &mut data.wasi {
            wasi.start_clock();
        }
        if let Some(http) = &mut data.http {
            http.set_place(CallPlace::of(command));
        }
        if let Some(granted) = &mut data.granted {
            granted.place = CallPlace::of(command);
            granted.notes.begin_call();
        }
        // Requests that it sends may be larger than its answer.
        let bytes_max = limits::ANSWER_BYTES_MAX.max(limits::HTTP_BODY_BYTES_MAX + limits::MIB);
        store::begin(&mut self.store, bytes_max);
        let guest = match &self.guest {
            ActionExports::Own(guest) => guest,
            // It stays spent: many such components count on a fresh instance for each request.
            ActionExports::Wasi(proxy) => {
                let payload = command.payload.clone();
                let handled = wasi_handler::handle(proxy, &mut self.store, payload).boxed().await;
                store::end(&mut self.store, handled)?;
                return Ok(Conclusion { answer: Ok(Answer::None), effects: Vec::new() });
            }
        };
        let metadata = convert::lower_metadata(command);
        let lowered = convert::lower_command(command, &metadata);
        let answer = match self.waits() {
            true => {
                let handle = guest.func_handle();
                let watcher = self.store.data().clock.watcher();
                let called =
                    watcher.run(handle.call_async(&mut self.store, (service, lowered))).await;
                called.map(|(conclusion,)| conclusion)
            }
            false => guest.call_handle(&mut self.store, service, lowered),
        };
        let answer = store::end(&mut self.store, answer);
        let data = self.store.data_mut();
        data.host_calls = None;
        let mut has_left_work = false;
        if let Some(mut tasks) = data.tasks.take() {
            (data.last_task, has_left_work) = (tasks.last(), tasks.is_awaited());
            if let Some(line) = tasks.end() {
                data.output(|output| output.print(line.as_bytes(), false));
            }
        }
        let conclusion = convert::conclusion(answer?)?;
        self.spent = has_left_work;
        Ok(conclusion)
    }

    /// Adds to the error of the last call whose fault it is, and when a server wants the next attempt.
    pub fn explain(&self, status: Status) -> Status {
        match &self.store.data().granted {
            Some(granted) => granted.notes.explain(status),
            None => status,
        }
    }

    /// Whether the last call has made calls or requests.
    pub fn has_reached_out(&self) -> bool {
        self.store.data().granted.as_ref().is_some_and(|granted| granted.notes.has_reached_out())
    }

    /// Whether the last call has tried to reach an origin that is not granted.
    pub fn lacks_grant(&self) -> bool {
        self.store.data().granted.as_ref().is_some_and(|granted| granted.notes.lacks_grant())
    }
}

#[cfg(test)]
mod tests;
