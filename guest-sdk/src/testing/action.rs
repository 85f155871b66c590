//! Actions under test.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::fmt::Debug;
use std::rc::Rc;
use std::time::Duration;

use prost::Message;

use super::fakes::{Fakes, target};
use super::together::ONLY_COMMANDS;
use super::{Then, invocation_of, metadata_of, reencoded, reencoded_reply, set_setting};
use crate::action::{Action, Requests, Responses};
use crate::call::{Call, UntypedCall};
use crate::claims::{CALL_AS, Claims, HAND_OVER};
use crate::context::{Context, Invocation, NO_ENTITY, NO_TIMERS, Outcome, Reply};
use crate::host::{self, Host};
use crate::http::{HttpRequest, HttpResponse};
use crate::message::decode;
use crate::outcome::{Answer, Effect, Handled, whole_ms};
use crate::rejection::{Code, Gone, Rejection};
use crate::service::{Handler, Streaming};
use crate::web::messages::UserCall;

/// An action, with stand-ins for the functions that it calls.
pub struct ActionScenario<A> {
    action: A,
    invocation: Invocation,
    host: Rc<RefCell<FakeHost>>,
}

impl<A: Action> ActionScenario<A> {
    #[allow(clippy::new_without_default)]
    pub fn new() -> Self {
        Self { action: A::default(), invocation: invocation_of(""), host: Rc::default() }
    }

    /// Answers the next calls of a method: `answering(StockClient::reserve, |request| ..)`. Calls
    /// of all other methods fail with UNIMPLEMENTED.
    pub fn answering<C, R>(
        self,
        client: fn(C) -> Call<R>,
        answer: impl FnMut(C) -> Result<R, Rejection> + 'static,
    ) -> Self
    where
        C: Message + Default,
        R: Message,
    {
        self.host.borrow_mut().fakes.add(client, answer);
        self
    }

    /// Answers the HTTP requests of the next calls: `fetching(|request| Ok(HttpResponse::new(200,
    /// "hello")))`. Without it they fail with UNAVAILABLE.
    pub fn fetching(
        self,
        answer: impl FnMut(HttpRequest) -> Result<HttpResponse, Rejection> + 'static,
    ) -> Self {
        self.host.borrow_mut().fetch = Some(Box::new(answer));
        self
    }

    /// Calls of this method take so long on the action's clock; the default is no time.
    pub fn with_call_delay<C: Default, R>(self, client: fn(C) -> Call<R>, delay: Duration) -> Self {
        let target = target(&client(C::default()).into_untyped());
        self.host.borrow_mut().call_delays.insert(target, whole_ms(delay));
        self
    }

    /// How long each HTTP request takes on the action's clock; the default is no time.
    pub fn with_fetch_delay(self, delay: impl FnMut(&HttpRequest) -> Duration + 'static) -> Self {
        self.host.borrow_mut().fetch_delay = Some(Box::new(delay));
        self
    }

    /// A streamed body comes in pieces of so many bytes; the default is 64 KiB.
    pub fn in_pieces_of(self, bytes: usize) -> Self {
        self.host.borrow_mut().piece_bytes = Some(bytes.max(1));
        self
    }

    /// Grants a secret to the next calls.
    pub fn with_secret(self, name: &str, value: &str) -> Self {
        self.host.borrow_mut().secrets.insert(name.to_owned(), value.to_owned());
        self
    }

    /// The time of the next calls, in milliseconds since 1970; the default is 0.
    pub fn at_ms(mut self, now_ms: u64) -> Self {
        self.invocation.now_ms = now_ms;
        self
    }

    /// The metadata of the next calls; the default is none. An event has its CloudEvents
    /// attributes: `[("ce-subject", "ada"), ("ce-sequence", "1")]`.
    pub fn with_metadata<const N: usize>(mut self, entries: [(&str, &str); N]) -> Self {
        self.invocation.metadata = metadata_of(entries, &self.invocation);
        self
    }

    /// Gives the next calls a setting.
    pub fn with_setting(mut self, name: &str, value: &str) -> Self {
        set_setting(&mut self.invocation, name, value);
        self
    }

    /// The caller goes away after this many messages of the answer, of which the head of a streamed
    /// HTTP response is one. With 0, the [signal](Context::signal) comes at once.
    pub fn gone_after(self, messages: usize) -> Self {
        self.host.borrow_mut().patience = Some(messages);
        self
    }

    /// Runs a unary method.
    pub fn when<C, R>(self, handler: Handler<A, C, R>, request: C) -> Then<Self, R>
    where
        C: Message + Default,
        R: Message + Default + 'static,
    {
        let request = reencoded("the request", &request);
        self.run(Vec::<C>::new(), |action, ctx| handler(action, ctx, request))
    }

    /// Runs a method with a streamed request.
    pub fn when_streamed_in<C, R>(
        self,
        handler: Handler<A, Requests<C>, R>,
        requests: impl IntoIterator<Item = C>,
    ) -> Then<Self, R>
    where
        C: Message + Default,
        R: Message + Default + 'static,
    {
        self.run(requests, |action, ctx| handler(action, ctx, Requests::new("the request")))
    }

    /// Runs a method with a streamed answer.
    pub fn when_streamed_out<C, R>(self, handler: Streaming<A, C, R>, request: C) -> Then<Self, R>
    where
        C: Message + Default,
        R: Message + Default + 'static,
    {
        let request = reencoded("the request", &request);
        self.run(Vec::<C>::new(), |action, ctx| {
            let responses = Responses::new(ctx.effects());
            handler(action, ctx, request, responses).map(|()| Reply::nothing())
        })
    }

    /// Runs a method that streams both ways.
    pub fn when_streamed<C, R>(
        self,
        handler: Streaming<A, Requests<C>, R>,
        requests: impl IntoIterator<Item = C>,
    ) -> Then<Self, R>
    where
        C: Message + Default,
        R: Message + Default + 'static,
    {
        self.run(requests, |action, ctx| {
            let (requests, responses) =
                (Requests::new("the request"), Responses::new(ctx.effects()));
            handler(action, ctx, requests, responses).map(|()| Reply::nothing())
        })
    }

    fn run<C, R>(
        self,
        requests: impl IntoIterator<Item = C>,
        f: impl FnOnce(&A, &mut Context<A>) -> Outcome<A, R>,
    ) -> Then<Self, R>
    where
        C: Message,
        R: Message + Default + 'static,
    {
        self.run_on(requests.into_iter().map(|request| request.encode_to_vec()).collect(), f)
    }

    pub(super) fn handed_over(&self, ticket: &str) -> Option<UntypedCall> {
        self.host.borrow().handed_over.get(ticket.parse::<usize>().ok()?).cloned()
    }

    pub(super) fn pieces_of(&self, body: &[u8]) -> VecDeque<Vec<u8>> {
        body.chunks(self.host.borrow().piece_bytes()).map(Vec::from).collect()
    }

    pub(super) fn run_on<R: Message + Default + 'static>(
        self,
        requests: VecDeque<Vec<u8>>,
        f: impl FnOnce(&A, &mut Context<A>) -> Outcome<A, R>,
    ) -> Then<Self, R> {
        self.host.borrow_mut().requests = requests;
        self.host.borrow_mut().users.clear();
        let mut ctx = Context::new(self.invocation.clone());
        let result = host::with(self.host.clone(), || f(&self.action, &mut ctx));
        let result = result.map(|reply| reencoded_reply(reply.answer(&self.action)));
        let mut host = self.host.borrow_mut();
        let mut effects = std::mem::take(&mut host.effects);
        let (_, finished) = ctx.finish();
        assert!(finished.together.is_empty(), "{ONLY_COMMANDS}");
        finished.lifetime.assert_unused(NO_ENTITY);
        assert!(finished.timers.iter().all(|change| change.timer.is_none()), "{NO_TIMERS}");
        effects.extend(finished.effects);
        let sent = std::mem::take(&mut host.sent).into_iter().map(message).collect();
        drop(host);
        let handled = Handled { effects, ..Handled::default() };
        Then { sent, ..Then::new(self.invocation.now_ms, self, handled, result) }
    }
}

impl<A: Action, R: PartialEq + Debug> Then<ActionScenario<A>, R> {
    /// The action has used [`call_as`](Context::call_as) or [`hand_over`](Context::hand_over), and only for this user.
    #[track_caller]
    pub fn then_called_as(self, user: impl Into<Claims>) -> Self {
        let mut users = self.scenario.host.borrow().users.clone();
        users.dedup();
        assert_eq!(users, [user.into().to_json()], "the action has called as other users");
        self
    }

    /// The streamed answer has these messages, and ends without an error.
    #[track_caller]
    pub fn then_sent(self, messages: impl IntoIterator<Item = R>) -> Self {
        self.accepted();
        self.then_sent_at_first(messages)
    }

    /// The streamed answer has these messages, and may end with an error.
    #[track_caller]
    pub fn then_sent_at_first(self, messages: impl IntoIterator<Item = R>) -> Self {
        let expected: Vec<_> = messages.into_iter().map(Answer::Reply).collect();
        let none = |answer: &&Answer<R>| !matches!(answer, Answer::None);
        let sent: Vec<_> = self.sent.iter().filter(none).collect();
        assert_eq!(sent, expected.iter().collect::<Vec<_>>(), "the answer has other messages");
        self
    }
}

fn message<R: Message + Default>(answer: Answer<Vec<u8>>) -> Answer<R> {
    match answer {
        Answer::Reply(bytes) => Answer::Reply(
            decode("the reply", &bytes).expect("a reply decodes after it was encoded"),
        ),
        Answer::Forward(call) => Answer::Forward(call),
        Answer::None => Answer::None,
    }
}

/// Answers the HTTP requests of an action under test.
type HttpFake = Box<dyn FnMut(HttpRequest) -> Result<HttpResponse, Rejection>>;
type HttpDelay = Box<dyn FnMut(&HttpRequest) -> Duration>;

#[derive(Default)]
struct FakeHost {
    fakes: Fakes,
    requests: VecDeque<Vec<u8>>,
    sent: Vec<Answer<Vec<u8>>>,
    effects: Vec<Effect>,
    /// How many more messages the caller receives before it goes away; none means it stays.
    patience: Option<usize>,
    fetch: Option<HttpFake>,
    fetch_delay: Option<HttpDelay>,
    call_delays: BTreeMap<String, u64>,
    piece_bytes: Option<usize>,
    secrets: BTreeMap<String, String>,
    /// The claims of each call on behalf of a user.
    users: Vec<String>,
    /// A ticket is a place in this list.
    handed_over: Vec<UntypedCall>,
}

/// The call as its target gets it, and the claims of its user.
fn unwrapped(mut call: UntypedCall) -> (UntypedCall, Option<String>) {
    if !matches!((&*call.service, &*call.method), CALL_AS | HAND_OVER) {
        return (call, None);
    }
    let UserCall { service, method, payload, claims } =
        UserCall::decode(&*call.payload).expect("a call decodes after it was encoded");
    (call.service, call.method, call.payload) = (service.into(), method.into(), payload);
    (call, Some(claims))
}

impl Host for FakeHost {
    fn receive(&mut self) -> Result<Option<Vec<u8>>, Gone> {
        Ok(self.requests.pop_front())
    }

    fn send(&mut self, answer: Answer<Vec<u8>>, effects: Vec<Effect>) -> Result<(), Gone> {
        self.effects.extend(effects);
        match &mut self.patience {
            Some(0) => return Err(Gone::Cancelled),
            Some(left) => *left -= 1,
            None => {}
        }
        self.sent.push(answer);
        Ok(())
    }

    /// Takes no time.
    fn sleep(&mut self, _milliseconds: u64) -> Result<(), Gone> {
        Ok(())
    }

    fn fetch(&mut self, request: HttpRequest) -> Result<HttpResponse, Rejection> {
        match &mut self.fetch {
            Some(answer) => answer(request),
            None => {
                let text = format!("nothing answers {} {}", request.method, request.url);
                Err(Rejection::new(Code::Unavailable, text))
            }
        }
    }

    fn call_delay(&mut self, call: &UntypedCall) -> u64 {
        self.call_delays.get(&target(&unwrapped(call.clone()).0)).copied().unwrap_or_default()
    }

    fn fetch_delay(&mut self, request: &HttpRequest) -> u64 {
        self.fetch_delay.as_mut().map_or(0, |delay| whole_ms(delay(request)))
    }

    fn piece_bytes(&self) -> usize {
        self.piece_bytes.unwrap_or(64 * 1_024)
    }

    fn is_client_gone(&self) -> bool {
        self.patience == Some(0)
    }

    fn secret(&mut self, name: &str) -> Result<String, String> {
        self.secrets.get(name).cloned().ok_or_else(|| format!("there is no secret {name}"))
    }

    fn call(&mut self, call: UntypedCall) -> Result<Vec<u8>, Rejection> {
        let is_hand_over = (&*call.service, &*call.method) == HAND_OVER;
        let (call, user) = unwrapped(call);
        // `Claims` escapes the quotes within a text, so only the claim itself can match.
        let names_nobody =
            |claims: &String| claims.contains(r#""sub":"""#) || claims.contains(r#""sub":["#);
        if user.as_ref().is_some_and(names_nobody) {
            let text = "the claim sub is empty or repeated; leave it out for a visitor who has not signed in";
            return Err(Rejection::new(Code::Internal, text));
        }
        self.users.extend(user);
        if is_hand_over {
            self.handed_over.push(call);
            return Ok((self.handed_over.len() - 1).to_string().into_bytes());
        }
        self.fakes.call(&call).unwrap_or_else(|| {
            let text = format!("nothing answers {}", target(&call));
            Err(Rejection::new(Code::Unimplemented, text))
        })
    }
}
