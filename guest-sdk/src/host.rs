//! What an action calls while it runs: the imports of the contract, or the test's stand-in for
//! them.

#[cfg(target_arch = "wasm32")]
pub(crate) use imports::*;

#[cfg(not(target_arch = "wasm32"))]
pub(crate) use native::*;

#[cfg(target_arch = "wasm32")]
mod imports {
    use std::cell::Cell;

    use crate::call::UntypedCall;
    use crate::contract::bindings::stead::function::{calls, http, response, secrets, types};
    use crate::http::{HttpRequest, HttpResponse};
    use crate::outcome::{Answer, Effect};
    use crate::rejection::{Gone, Rejection};

    pub(crate) use response::{header, trailer};
    pub(crate) use secrets::get as secret;

    thread_local! {
        /// Set by what only an action can call, so that other modules do not import `calls` for it.
        static CLOCK: Cell<Option<fn() -> Option<u64>>> = const { Cell::new(None) };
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
}

#[cfg(not(target_arch = "wasm32"))]
mod native {
    use std::cell::{Cell, RefCell};
    use std::rc::Rc;

    use crate::call::UntypedCall;
    use crate::http::{HttpRequest, HttpResponse};
    use crate::outcome::{Answer, Effect};
    use crate::rejection::{Code, Gone, Rejection};

    pub(crate) trait Host {
        fn receive(&mut self) -> Result<Option<Vec<u8>>, Gone>;
        fn send(&mut self, answer: Answer<Vec<u8>>, effects: Vec<Effect>) -> Result<(), Gone>;
        fn call(&mut self, call: UntypedCall) -> Result<Vec<u8>, Rejection>;
        fn sleep(&mut self, milliseconds: u64) -> Result<(), Gone>;
        fn fetch(&mut self, request: HttpRequest) -> Result<HttpResponse, Rejection>;
        fn secret(&mut self, name: &str) -> Result<String, String>;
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
        static HOST: RefCell<Option<Rc<RefCell<dyn Host>>>> = const { RefCell::new(None) };
    }

    /// Lets `host` stand in while `f` runs.
    pub(crate) fn with<T>(host: Rc<RefCell<dyn Host>>, f: impl FnOnce() -> T) -> T {
        HOST.set(Some(host));
        let result = f();
        HOST.set(None);
        SLEPT_MS.set(0);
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

    pub(crate) fn call(call: UntypedCall) -> Result<Vec<u8>, Rejection> {
        let absent = || Rejection::new(Code::Unavailable, "there is no host to call anything");
        current().map_or_else(|| Err(absent()), |host| host.borrow_mut().call(call))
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
        let absent = || Rejection::new(Code::Unavailable, "there is no host to send the request");
        current().map_or_else(|| Err(absent()), |host| host.borrow_mut().fetch(request))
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

    pub(crate) fn take_added() -> AddedMetadata {
        ADDED.take()
    }
}
