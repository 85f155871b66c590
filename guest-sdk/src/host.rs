//! What an action calls while it runs: the imports of the contract, or the test's stand-in for
//! them.

#[cfg(target_arch = "wasm32")]
pub(crate) use imports::*;

#[cfg(not(target_arch = "wasm32"))]
pub(crate) use native::*;

/// A sleep of this length fails when the client has gone.
pub(crate) const UNTIL_GONE: u64 = (1 << 63) + 1;

#[cfg(target_arch = "wasm32")]
mod imports {
    use std::cell::Cell;

    use crate::call::UntypedCall;
    use crate::contract::bindings::stead::function::{
        atomic, calls, http, requests, response, secrets, tasks, types, uploads,
    };
    use crate::http::{HttpRequest, HttpResponse};
    use crate::outcome::{Answer, Effect};
    use crate::rejection::{Gone, Rejection};
    use crate::task::Finished;

    pub(crate) use atomic::together;
    pub(crate) use requests::close;
    pub(crate) use response::{header, trailer};
    pub(crate) use secrets::get as secret;
    pub(crate) use tasks::cancel;

    thread_local! {
        /// Set by what only an action can call, so that other modules do not import `calls` for it.
        static CLOCK: Cell<Option<fn() -> Option<u64>>> = const { Cell::new(None) };
        /// An older host takes the announcement of an effect for a call.
        static TAKES_ANNOUNCEMENTS: Cell<bool> = const { Cell::new(true) };
    }

    /// The time of the command, or the present one in an action that has waited.
    pub(crate) fn now_ms(of_command: u64) -> u64 {
        CLOCK.get().and_then(|clock| clock()).unwrap_or(of_command)
    }

    fn let_clock_run() {
        CLOCK.set(Some(|| {
            let (service, method) = ("stead.Host".to_owned(), "Now".to_owned());
            let call = types::Call { service, method, payload: Vec::new(), metadata: Vec::new() };
            // An older host does not know it.
            Some(u64::from_le_bytes(calls::call(&call).ok()?.try_into().ok()?))
        }));
    }

    pub(crate) fn receive() -> Result<Option<Vec<u8>>, Gone> {
        let_clock_run();
        calls::receive().map_err(Into::into)
    }

    pub(crate) fn send(answer: Answer<Vec<u8>>, effects: Vec<Effect>) -> Result<(), Gone> {
        let effects = effects.into_iter().map(Into::into).collect::<Vec<_>>();
        let_clock_run();
        calls::send(&calls::Response { answer: answer.into(), effects }).map_err(Into::into)
    }

    pub(crate) fn call(call: UntypedCall) -> Result<Vec<u8>, Rejection> {
        let_clock_run();
        calls::call(&types::Call::from(call)).map_err(Into::into)
    }

    pub(crate) fn sleep(milliseconds: u64) -> Result<(), Gone> {
        let_clock_run();
        calls::sleep(milliseconds).map_err(Into::into)
    }

    pub(crate) fn fetch(request: HttpRequest) -> Result<HttpResponse, Rejection> {
        let_clock_run();
        http::fetch(&request.into()).map(Into::into).map_err(Into::into)
    }

    pub(crate) fn start_receive() -> Result<u32, Rejection> {
        Ok(tasks::start_receive()?)
    }

    pub(crate) fn start_call(call: UntypedCall) -> Result<u32, Rejection> {
        Ok(tasks::start_call(&call.into())?)
    }

    /// Gives the host a copy, which it starts if the handler ends without handing the effect over.
    pub(crate) fn announce(effect: &Effect) {
        if !TAKES_ANNOUNCEMENTS.get() {
            return;
        }
        let kind = if effect.synchronous { "EffectSync" } else { "Effect" };
        let mut call = types::Call::from(effect.call.clone());
        call.method = [kind, &call.service, &call.method].join("/");
        call.service = "stead.Host".to_owned();
        if let Ok(task @ 1..) = tasks::start_call(&call) {
            TAKES_ANNOUNCEMENTS.set(false);
            cancel(task);
        }
    }

    pub(crate) fn start_sleep(milliseconds: u64) -> Result<u32, Rejection> {
        Ok(tasks::start_sleep(milliseconds)?)
    }

    pub(crate) fn start_fetch(request: HttpRequest) -> Result<u32, Rejection> {
        Ok(requests::start_fetch(&request.into())?)
    }

    pub(crate) fn start_open(request: HttpRequest) -> Result<u32, Rejection> {
        Ok(requests::start_open(&request.into())?)
    }

    pub(crate) fn start_read(body: u32) -> Result<u32, Rejection> {
        Ok(requests::start_read(body)?)
    }

    pub(crate) fn start_upload(request: HttpRequest) -> Result<u32, Rejection> {
        Ok(uploads::start_upload(&request.into())?)
    }

    pub(crate) fn start_write(upload: u32, piece: Option<&[u8]>) -> Result<u32, Rejection> {
        Ok(uploads::start_write(upload, piece)?)
    }

    pub(crate) fn wait() -> Option<(u32, Finished)> {
        let_clock_run();
        tasks::wait(None).map(|(task, finished)| (task, finished.into()))
    }

    pub(crate) fn poll() -> Option<(u32, Finished)> {
        tasks::wait(Some(0)).map(|(task, finished)| (task, finished.into()))
    }
}

#[cfg(not(target_arch = "wasm32"))]
mod native {
    use std::cell::{Cell, RefCell};
    use std::collections::{BTreeMap, VecDeque};
    use std::rc::Rc;

    use crate::call::UntypedCall;
    use crate::http::{HttpRequest, HttpResponse};
    use crate::outcome::{Answer, Effect, whole_ms};
    use crate::rejection::{Code, Gone, Rejection};
    use crate::task::{Finished, Yield};

    pub(crate) trait Host {
        fn receive(&mut self) -> Result<Option<Vec<u8>>, Gone>;
        fn send(&mut self, answer: Answer<Vec<u8>>, effects: Vec<Effect>) -> Result<(), Gone>;
        fn call(&mut self, call: UntypedCall) -> Result<Vec<u8>, Rejection>;
        fn sleep(&mut self, milliseconds: u64) -> Result<(), Gone>;
        fn fetch(&mut self, request: HttpRequest) -> Result<HttpResponse, Rejection>;
        fn secret(&mut self, name: &str) -> Result<String, String>;
        /// The milliseconds that these take on the action's clock.
        fn call_delay(&mut self, call: &UntypedCall) -> u64;
        fn fetch_delay(&mut self, request: &HttpRequest) -> u64;
        fn piece_bytes(&self) -> usize;
        fn is_client_gone(&self) -> bool;
    }

    /// A stand-in answers when its task is started, and the result arrives when its time has come.
    #[derive(Default)]
    struct Tasks {
        last: u32,
        /// By time and number.
        arriving: BTreeMap<(u64, u32), Finished>,
        bodies: BTreeMap<u32, VecDeque<Vec<u8>>>,
        /// A stand-in gets these when their bodies have ended.
        uploads: BTreeMap<u32, HttpRequest>,
        /// These wait until the client has gone.
        signals: Vec<u32>,
    }

    /// The headers and trailers that the code under test has added to its answer.
    #[derive(Clone, Debug, Default)]
    pub(crate) struct AddedMetadata {
        pub headers: Vec<(String, String)>,
        pub trailers: Vec<(String, String)>,
    }

    thread_local! {
        static ADDED: RefCell<AddedMetadata> = RefCell::default();
        static SLEPT_MS: Cell<u64> = const { Cell::new(0) };
        static TASKS: RefCell<Tasks> = RefCell::default();
        static HOST: RefCell<Option<Rc<RefCell<dyn Host>>>> = const { RefCell::new(None) };
    }

    /// Lets `host` stand in while `f` runs.
    pub(crate) fn with<T>(host: Rc<RefCell<dyn Host>>, f: impl FnOnce() -> T) -> T {
        HOST.set(Some(host));
        let result = f();
        HOST.set(None);
        SLEPT_MS.set(0);
        TASKS.with_borrow_mut(|tasks| *tasks = Tasks { last: tasks.last, ..Tasks::default() });
        result
    }

    fn current() -> Option<Rc<RefCell<dyn Host>>> {
        HOST.with_borrow(Clone::clone)
    }

    pub(crate) fn receive() -> Result<Option<Vec<u8>>, Gone> {
        current().map_or(Err(Gone::Cancelled), |host| host.borrow_mut().receive())
    }

    pub(crate) fn send(answer: Answer<Vec<u8>>, effects: Vec<Effect>) -> Result<(), Gone> {
        current().map_or(Err(Gone::Cancelled), |host| host.borrow_mut().send(answer, effects))
    }

    /// A test has no limits, and fails at a panic.
    pub(crate) fn announce(_: &Effect) {}

    pub(crate) fn call(call: UntypedCall) -> Result<Vec<u8>, Rejection> {
        after(answer_call(call))
    }

    fn answer_call(call: UntypedCall) -> (u64, Result<Vec<u8>, Rejection>) {
        let Some(host) = current() else {
            return (
                0,
                Err(Rejection::new(Code::Unavailable, "there is no host to call anything")),
            );
        };
        let mut host = host.borrow_mut();
        (host.call_delay(&call), host.call(call))
    }

    fn after<T>((milliseconds, result): (u64, T)) -> T {
        SLEPT_MS.set(SLEPT_MS.get().saturating_add(milliseconds));
        result
    }

    pub(crate) fn sleep(milliseconds: u64) -> Result<(), Gone> {
        current().map_or(Err(Gone::Cancelled), |host| host.borrow_mut().sleep(milliseconds))?;
        SLEPT_MS.set(SLEPT_MS.get().saturating_add(milliseconds));
        Ok(())
    }

    /// A sleep in a test takes no time, but moves the clock.
    pub(crate) fn now_ms(of_command: u64) -> u64 {
        of_command.saturating_add(SLEPT_MS.get())
    }

    pub(crate) fn fetch(request: HttpRequest) -> Result<HttpResponse, Rejection> {
        after(answer_request(request))
    }

    fn answer_request(request: HttpRequest) -> (u64, Result<HttpResponse, Rejection>) {
        let Some(host) = current() else {
            let text = "there is no host to send the request";
            return (0, Err(Rejection::new(Code::Unavailable, text)));
        };
        let mut host = host.borrow_mut();
        let (delay, timeout) = (host.fetch_delay(&request), request.timeout.map(whole_ms));
        let response = host.fetch(request);
        match timeout.filter(|timeout| *timeout < delay) {
            Some(timeout) => {
                let text = format!("another service did not answer within {timeout}ms");
                (timeout, Err(Rejection::new(Code::DeadlineExceeded, text)))
            }
            None => (delay, response),
        }
    }

    fn next_number() -> u32 {
        TASKS.with_borrow_mut(|tasks| {
            tasks.last += 1;
            tasks.last
        })
    }

    fn finish_after(task: u32, milliseconds: u64, finished: Finished) {
        let at = SLEPT_MS.get().saturating_add(milliseconds);
        TASKS.with_borrow_mut(|tasks| tasks.arriving.insert((at, task), finished));
    }

    fn start(milliseconds: u64, finished: Finished) -> u32 {
        let task = next_number();
        finish_after(task, milliseconds, finished);
        task
    }

    pub(crate) fn start_receive() -> Result<u32, Rejection> {
        Ok(start(0, receive().map(Yield::from).map_err(Rejection::from)))
    }

    pub(crate) fn start_call(call: UntypedCall) -> Result<u32, Rejection> {
        let (delay, reply) = answer_call(call);
        Ok(start(delay, reply.map(Yield::Bytes)))
    }

    pub(crate) fn start_sleep(milliseconds: u64) -> Result<u32, Rejection> {
        if milliseconds != crate::host::UNTIL_GONE {
            return Ok(start(milliseconds, Ok(Yield::Nothing)));
        }
        TASKS.with_borrow_mut(|tasks| {
            tasks.last += 1;
            tasks.signals.push(tasks.last);
            Ok(tasks.last)
        })
    }

    pub(crate) fn start_fetch(request: HttpRequest) -> Result<u32, Rejection> {
        let (delay, response) = answer_request(request);
        Ok(start(delay, response.map(Yield::Response)))
    }

    pub(crate) fn start_open(request: HttpRequest) -> Result<u32, Rejection> {
        let task = next_number();
        open(task, request);
        Ok(task)
    }

    pub(crate) fn start_upload(request: HttpRequest) -> Result<u32, Rejection> {
        let task = next_number();
        TASKS.with_borrow_mut(|tasks| tasks.uploads.insert(task, request));
        Ok(task)
    }

    pub(crate) fn start_write(upload: u32, piece: Option<&[u8]>) -> Result<u32, Rejection> {
        let Some(mut request) = TASKS.with_borrow_mut(|tasks| tasks.uploads.remove(&upload)) else {
            return Err(Rejection::new(Code::FailedPrecondition, "the request has ended"));
        };
        let written = request.body.len().to_string();
        if let Some(piece) = piece {
            request.body.extend_from_slice(piece);
            TASKS.with_borrow_mut(|tasks| tasks.uploads.insert(upload, request));
        } else if request.headers.get("content-length").is_some_and(|declared| declared != written)
        {
            let text =
                format!("the request's body has {written} bytes, which is not its content-length");
            finish_after(upload, 0, Err(Rejection::new(Code::InvalidArgument, text)));
        } else {
            open(upload, request);
        }
        Ok(start(0, Ok(Yield::Nothing)))
    }

    fn open(task: u32, request: HttpRequest) {
        let (delay, mut response) = answer_request(request);
        let body = response.as_mut().map(|it| std::mem::take(&mut it.body)).unwrap_or_default();
        let bytes = current().map_or(1, |host| host.borrow().piece_bytes());
        finish_after(task, delay, response.map(Yield::Response));
        let pieces = body.chunks(bytes).map(Vec::from).collect();
        TASKS.with_borrow_mut(|tasks| tasks.bodies.insert(task, pieces));
    }

    pub(crate) fn start_read(body: u32) -> Result<u32, Rejection> {
        let piece =
            TASKS.with_borrow_mut(|tasks| tasks.bodies.get_mut(&body).map(VecDeque::pop_front));
        let closed = || Rejection::new(Code::FailedPrecondition, "the body is not open");
        Ok(start(0, Ok(piece.ok_or_else(closed)?.into())))
    }

    pub(crate) fn close(body: u32) {
        TASKS.with_borrow_mut(|tasks| tasks.bodies.remove(&body));
    }

    pub(crate) fn cancel(task: u32) {
        TASKS.with_borrow_mut(|tasks| tasks.arriving.retain(|(_, other), _| *other != task));
        TASKS.with_borrow_mut(|tasks| tasks.signals.retain(|other| *other != task));
    }

    pub(crate) fn wait() -> Option<(u32, Finished)> {
        let signal = || TASKS.with_borrow_mut(|tasks| tasks.signals.pop());
        next_until(u64::MAX).or_else(|| Some((signal()?, Err(Gone::DeadlineExceeded.into()))))
    }

    pub(crate) fn poll() -> Option<(u32, Finished)> {
        next_until(SLEPT_MS.get())
    }

    fn next_until(ms: u64) -> Option<(u32, Finished)> {
        if current().is_some_and(|host| host.borrow().is_client_gone())
            && let Some(signal) = TASKS.with_borrow_mut(|tasks| tasks.signals.pop())
        {
            return Some((signal, Err(Gone::Cancelled.into())));
        }
        let ((at, task), finished) = TASKS.with_borrow_mut(|tasks| {
            Some(tasks.arriving.first_entry().filter(|first| first.key().0 <= ms)?.remove_entry())
        })?;
        SLEPT_MS.set(SLEPT_MS.get().max(at));
        Some((task, finished))
    }

    pub(crate) fn secret(name: &str) -> Result<String, String> {
        let absent = || Err("there is no host to ask for secrets".to_owned());
        current().map_or_else(absent, |host| host.borrow_mut().secret(name))
    }

    pub(crate) fn header(name: &str, value: &str) -> Result<(), String> {
        ADDED.with_borrow_mut(|added| added.headers.push((name.into(), value.into())));
        Ok(())
    }

    pub(crate) fn trailer(name: &str, value: &str) -> Result<(), String> {
        ADDED.with_borrow_mut(|added| added.trailers.push((name.into(), value.into())));
        Ok(())
    }

    /// Drops the headers and trailers that `run` adds.
    pub(crate) fn dropping_added<T>(run: impl FnOnce() -> T) -> T {
        let before = ADDED.take();
        let result = run();
        ADDED.set(before);
        result
    }

    pub(crate) fn take_added() -> AddedMetadata {
        ADDED.take()
    }
}
