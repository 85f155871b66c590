//! What an action has started, and can wait for together with other things.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::host;
use crate::http::HttpResponse;
use crate::outcome::whole_ms;
use crate::rejection::{Code, Rejection};

/// What a task of the host ends with.
pub(crate) enum Yield {
    Nothing,
    Bytes(Vec<u8>),
    Response(HttpResponse),
}

pub(crate) type Finished = Result<Yield, Rejection>;

impl From<Option<Vec<u8>>> for Yield {
    fn from(bytes: Option<Vec<u8>>) -> Self {
        bytes.map_or(Self::Nothing, Self::Bytes)
    }
}

impl Yield {
    pub(crate) fn bytes(self) -> Option<Vec<u8>> {
        match self {
            Self::Bytes(bytes) => Some(bytes),
            Self::Nothing | Self::Response(_) => None,
        }
    }

    pub(crate) fn response(self) -> Result<HttpResponse, Rejection> {
        match self {
            Self::Response(response) => Ok(response),
            _ => Err(Rejection::new(Code::Internal, "the host has given no response")),
        }
    }
}

/// Results that came while the action waited for another task.
#[derive(Default)]
struct Arrived {
    count: u64,
    /// By task, each with its place in the order of arrival.
    results: BTreeMap<u32, (u64, Finished)>,
}

thread_local! {
    static ARRIVED: RefCell<Arrived> = RefCell::default();
}

/// A call, a sleep, a request or a read that the host works on while the action goes on. Dropping
/// it cancels it, and so does the end of the action; a call or a request may have arrived all the
/// same.
///
/// ```
/// # use stead_sdk::{Action, Context, HttpResponse, Rejection, Task};
/// fn both<A: Action>(ctx: &mut Context<A>) -> Result<Vec<HttpResponse>, Rejection> {
///     Task::all(["https://a.example", "https://b.example"].map(|url| ctx.start_fetch(url)))
/// }
/// ```
#[must_use = "dropping a task cancels it"]
pub struct Task<T> {
    started: Result<Started, Rejection>,
    read: Box<dyn FnOnce(Yield) -> Result<T, Rejection>>,
}

struct Started(u32);

impl Drop for Started {
    fn drop(&mut self) {
        if ARRIVED.with_borrow_mut(|arrived| arrived.results.remove(&self.0)).is_none() {
            host::cancel(self.0);
        }
    }
}

impl<T: 'static> Task<T> {
    pub(crate) fn new(
        started: Result<u32, Rejection>,
        read: impl FnOnce(Yield) -> Result<T, Rejection> + 'static,
    ) -> Self {
        Self { started: started.map(Started), read: Box::new(read) }
    }

    /// Waits for the result. Other tasks go on meanwhile.
    ///
    /// # Errors
    ///
    /// Those of the function that waits at once, such as [`Context::call`](crate::Context::call).
    pub fn wait(self) -> Result<T, Rejection> {
        let started = self.started?;
        while !has_arrived(started.0) {
            next_arrival().ok_or_else(ended)?;
        }
        let arrived = ARRIVED.with_borrow_mut(|arrived| arrived.results.remove(&started.0));
        // There is nothing left to cancel.
        std::mem::forget(started);
        (self.read)(arrived.ok_or_else(ended)?.1?)
    }

    /// Whether [`wait`](Self::wait) would return at once.
    pub fn is_finished(&self) -> bool {
        let Ok(Started(task)) = self.started else { return true };
        while !has_arrived(task) && host::poll().map(arrive).is_some() {}
        has_arrived(task)
    }

    /// Waits at most so long. None if the time has passed; the task is then cancelled.
    ///
    /// # Errors
    ///
    /// As [`wait`](Self::wait).
    pub fn within(self, duration: Duration) -> Result<Option<T>, Rejection> {
        Task::race([self.map(Some), Task::new(host::start_sleep(whole_ms(duration)), |_| Ok(None))])
    }

    /// Changes the result, for example to give the tasks of a race one type.
    pub fn map<U: 'static>(self, change: impl FnOnce(T) -> U + 'static) -> Task<U> {
        let Self { started, read } = self;
        Task { started, read: Box::new(move |finished| read(finished).map(change)) }
    }

    /// Waits for all, and returns their results in the order of the tasks.
    ///
    /// # Errors
    ///
    /// The first failure, as soon as it comes. The other tasks are then cancelled.
    pub fn all(tasks: impl IntoIterator<Item = Self>) -> Result<Vec<T>, Rejection> {
        let mut waiting = BTreeMap::new();
        for (place, task) in tasks.into_iter().collect::<Vec<_>>().into_iter().enumerate() {
            let number = task.started.as_ref().map_err(Clone::clone)?.0;
            waiting.insert(number, (place, task));
        }
        let mut early: Vec<_> = waiting.keys().copied().filter(|task| has_arrived(*task)).collect();
        let mut results = BTreeMap::new();
        while !waiting.is_empty() {
            let number = early.pop().or_else(next_arrival).ok_or_else(ended)?;
            if let Some((place, task)) = waiting.remove(&number) {
                results.insert(place, task.wait()?);
            }
        }
        Ok(results.into_values().collect())
    }

    /// The result of the task that ends first. The others are cancelled.
    ///
    /// # Errors
    ///
    /// The failure of that task; INTERNAL if there is none.
    pub fn race(tasks: impl IntoIterator<Item = Self>) -> Result<T, Rejection> {
        let none = || Err(Rejection::new(Code::Internal, "a race needs at least one task"));
        Self::next(&mut tasks.into_iter().collect()).unwrap_or_else(none)
    }

    /// Removes the task that ends first, and returns its result. The others go on. None if there
    /// is no task.
    pub fn next(tasks: &mut Vec<Self>) -> Option<Result<T, Rejection>> {
        let number = |task: &Self| task.started.as_ref().ok().map(|started| started.0);
        // One that could not be started has ended before all others.
        let arrival = |task: &Self| match number(task) {
            Some(task) => ARRIVED.with_borrow(|arrived| Some(arrived.results.get(&task)?.0)),
            None => Some(0),
        };
        let arrived = tasks.iter().enumerate().filter_map(|(at, task)| Some((arrival(task)?, at)));
        let at = match arrived.min() {
            Some((_, at)) => at,
            None if tasks.is_empty() => return None,
            None => {
                let numbers: BTreeSet<_> = tasks.iter().filter_map(number).collect();
                let first = std::iter::from_fn(next_arrival).find(|task| numbers.contains(task));
                tasks.iter().position(|task| number(task) == first).unwrap_or_default()
            }
        };
        Some(tasks.remove(at).wait())
    }
}

fn has_arrived(task: u32) -> bool {
    ARRIVED.with_borrow(|arrived| arrived.results.contains_key(&task))
}

/// None if the host has no task.
fn next_arrival() -> Option<u32> {
    host::wait().map(arrive)
}

fn arrive((task, finished): (u32, Finished)) -> u32 {
    ARRIVED.with_borrow_mut(|arrived| {
        arrived.count += 1;
        arrived.results.insert(task, (arrived.count, finished));
    });
    task
}

fn ended() -> Rejection {
    Rejection::new(Code::Cancelled, "the call that has started this task has ended")
}

#[cfg(test)]
mod tests;
