//! What an action calls while it runs: the imports of the contract, or the test's stand-in for
//! them.

#[cfg(target_arch = "wasm32")]
pub(crate) use imports::*;

#[cfg(not(target_arch = "wasm32"))]
pub(crate) use native::*;

#[cfg(target_arch = "wasm32")]
mod imports {
    use crate::call::UntypedCall;
    use crate::contract::bindings::stead::function::{calls, http, response, secrets, types};
    use crate::http::{HttpRequest, HttpResponse};
    use crate::outcome::{Answer, Effect};
    use crate::rejection::{Gone, Rejection};

    pub(crate) use response::{header, trailer};
    pub(crate) use secrets::get as secret;

    pub(crate) fn receive() -> Result<Option<Vec<u8>>, Gone> {
        calls::receive().map_err(Into::into)
    }

    pub(crate) fn send(answer: Answer<Vec<u8>>, effects: Vec<Effect>) -> Result<(), Gone> {
        let effects = effects.into_iter().map(Into::into).collect::<Vec<_>>();
        calls::send(&calls::Response { answer: answer.into(), effects }).map_err(Into::into)
    }

    pub(crate) fn call(call: UntypedCall) -> Result<Vec<u8>, Rejection> {
        calls::call(&types::Call::from(call)).map_err(Into::into)
    }

    pub(crate) fn sleep(milliseconds: u64) -> Result<(), Gone> {
        calls::sleep(milliseconds).map_err(Into::into)
    }

    pub(crate) fn fetch(request: HttpRequest) -> Result<HttpResponse, Rejection> {
        http::fetch(&request.into()).map(Into::into).map_err(Into::into)
    }
}

#[cfg(not(target_arch = "wasm32"))]
mod native {
    use std::cell::RefCell;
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
        static HOST: RefCell<Option<Rc<RefCell<dyn Host>>>> = const { RefCell::new(None) };
    }

    /// Lets `host` stand in while `f` runs.
    pub(crate) fn with<T>(host: Rc<RefCell<dyn Host>>, f: impl FnOnce() -> T) -> T {
        HOST.set(Some(host));
        let result = f();
        HOST.set(None);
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
        current().map_or(Err(Gone::Cancelled), |host| host.borrow_mut().sleep(milliseconds))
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
