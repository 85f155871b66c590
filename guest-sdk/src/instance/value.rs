//! A value entity in memory.

use crate::context::Context;
use crate::instance::{Command, Entity};
use crate::message::EncodedMessage;
use crate::outcome::{Handled, StateChange};
use crate::rejection::Rejection;
use crate::service::Dispatch;
use crate::value::{Value, restored};

pub(crate) struct ValueInstance<V> {
    service: &'static str,
    state: V,
    exists: bool,
    dispatch: Dispatch<V>,
}

impl<V: Value> ValueInstance<V> {
    pub(crate) fn new(service: &'static str, dispatch: Dispatch<V>) -> Self {
        Self { service, state: V::default(), exists: false, dispatch }
    }
}

impl<V: Value> Entity for ValueInstance<V> {
    fn restore(&mut self, state: &EncodedMessage) -> Result<(), String> {
        self.state = restored::<V>(state.decode::<V::State>()?)?;
        self.exists = true;
        Ok(())
    }

    fn apply(&mut self, type_name: &str, _data: &[u8]) -> Result<(), String> {
        Err(format!("a value entity has no events, but is given a {type_name}"))
    }

    fn handle(&mut self, mut command: Command) -> Result<Handled, Rejection> {
        command.invocation.service = self.service;
        command.invocation.exists = self.exists;
        let mut ctx = Context::new(command.invocation);
        let reply = (self.dispatch)(&self.state, &mut ctx, &command.method, &command.payload)?;
        let handled = finish(ctx);
        match &handled.state {
            StateChange::None => {}
            StateChange::Update(state) => {
                if let Err(fault) = self.restore(state) {
                    panic!("the entity cannot read the state that it has just stored: {fault}");
                }
            }
            StateChange::Delete => {
                self.state = V::default();
                self.exists = false;
            }
        }
        Ok(Handled { answer: reply.answer(&self.state), ..handled })
    }

    fn snapshot(&self) -> Option<EncodedMessage> {
        None
    }
}

/// The outcome with the change that the handler asked for.
pub(crate) fn finish<V: Value>(ctx: Context<V>) -> Handled {
    let (changes, handled) = ctx.finish();
    match changes.and_then(|changes| changes.downcast::<V::State>().ok()) {
        Some(state) if handled.lifetime.ending.is_none() => {
            Handled { state: StateChange::Update(EncodedMessage::of(&*state)), ..handled }
        }
        _ => handled,
    }
}
