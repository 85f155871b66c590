//! Atomic commands under test, with the rules and errors of a host.

use std::any::Any;
use std::collections::HashMap;

use super::entity_key::entity_id;
use super::fakes::target;
use super::schedule::Timed;
use super::{clients, metadata_of};
use crate::call::UntypedCall;
use crate::context::Invocation;
use crate::host;
use crate::lifetime::Ending;
use crate::outcome::{Answer, Handled};
use crate::rejection::{Code, Rejection};
use crate::service::{Dispatch, Service};

const CALLS_MAX: usize = 128;
const CALL_BYTES_MAX: usize = 4 << 20;
const ID_BYTES_MAX: usize = 1_024;

pub(super) const ONLY_COMMANDS: &str =
    "together is for the commands of event-sourced and value entities; call such a command instead";
const NOT_SERVING: &str =
    "call serving(service, journal) on both scenarios before with_participant";

/// An entity that another one's commands may call in [`together`](crate::Context::together). A
/// [`Scenario`](super::Scenario) or a [`ValueScenario`](super::ValueScenario) converts into one.
pub struct Participant {
    name: EntityName,
    entity: Box<dyn Called>,
}

struct EntityName {
    service: &'static str,
    descriptors: &'static [u8],
    journal: String,
    address: String,
}

/// A scenario of any type.
trait Called {
    fn scenario(&self) -> &dyn Any;
    fn copy(&self) -> Box<dyn Called>;
    fn run_closes(&mut self);
    /// Returns whether the call has deleted the entity.
    fn call(&mut self, call: &UntypedCall, now_ms: u64) -> Result<bool, Rejection>;
}

impl<E: 'static, S: Timed<E> + 'static> Called for (S, Dispatch<E>) {
    fn scenario(&self) -> &dyn Any {
        &self.0
    }

    fn copy(&self) -> Box<dyn Called> {
        Box::new((self.0.copy(), self.1))
    }

    fn run_closes(&mut self) {
        clients::run_closes(&mut self.0);
    }

    fn call(&mut self, call: &UntypedCall, now_ms: u64) -> Result<bool, Rejection> {
        let (scenario, dispatch) = self;
        let (_, invocation) = scenario.clock();
        invocation.now_ms = now_ms;
        let mut metadata = metadata_of([], invocation);
        for (name, value) in call.metadata.iter().filter(|(name, _)| !name.starts_with("stead-")) {
            metadata.push(name, value);
        }
        let invocation = Invocation { metadata, ..invocation.clone() };
        let (handled, answer) = host::dropping_added(|| {
            scenario.run(invocation, |state, ctx| dispatch(state, ctx, &call.method, &call.payload))
        });
        let deed = match (answer?, handled.lifetime.ending) {
            _ if !handled.together.is_empty() => "use together",
            (Answer::Forward(_), _) => "forward",
            (_, Some(Ending::Erased)) => "erase its entity",
            (_, ending) => return Ok(ending.is_some()),
        };
        Err(refused(format!("a call in together cannot {deed}; call another method")))
    }
}

/// The part of a scenario that atomic commands need.
pub(super) struct Party<E> {
    served: Option<(EntityName, Dispatch<E>)>,
    participants: Vec<Participant>,
}

impl<E> Default for Party<E> {
    fn default() -> Self {
        Self { served: None, participants: Vec::new() }
    }
}

impl<E: 'static> Party<E> {
    pub(super) fn serve(&mut self, service: Service<E>, journal: &str, id: &str) {
        let Service { name: service, descriptors, dispatch } = service;
        let (journal, address) = (journal.to_owned(), format!("{journal}/{id}"));
        self.served = Some((EntityName { service, descriptors, journal, address }, dispatch));
    }

    pub(super) fn into_participant(self, scenario: impl Timed<E> + 'static) -> Participant {
        assert!(self.participants.is_empty(), "a participant cannot have participants of its own");
        let (name, dispatch) = self.served.expect(NOT_SERVING);
        Participant { name, entity: Box::new((scenario, dispatch)) }
    }

    #[track_caller]
    pub(super) fn add(&mut self, participant: Participant) {
        assert!(self.served.is_some(), "{NOT_SERVING}");
        self.participants.retain(|other| other.name.address != participant.name.address);
        self.participants.push(participant);
    }

    #[track_caller]
    pub(super) fn scenario<S: 'static>(&self, address: &str) -> &S {
        let scenario = self.participants[self.place(address)].entity.scenario();
        scenario.downcast_ref().expect("the participant is a scenario of another type")
    }

    #[track_caller]
    fn place(&self, address: &str) -> usize {
        match self.participants.iter().position(|it| it.name.address == address) {
            Some(place) => place,
            None => {
                panic!("the scenario has no participant {address}; add it with with_participant")
            }
        }
    }

    /// Runs the calls of the home's command. If one fails, the home's headers are dropped too.
    pub(super) fn run(&mut self, home: &Handled, at: &Invocation) -> Result<(), Rejection> {
        self.run_on_copies(home, at).inspect_err(|_| drop(host::take_added()))
    }

    /// The copies replace the participants if all of them accept.
    fn run_on_copies(&mut self, home: &Handled, at: &Invocation) -> Result<(), Rejection> {
        let own = self.served.as_ref().map(|(name, _)| name);
        let home_address = own.map_or(&*at.entity_id, |name| &name.address);
        let of_home = |rejection| named(home_address, rejection);
        check(home).map_err(of_home)?;
        let mut calls = Vec::new();
        for call in &home.together {
            let is_called = |name: &&EntityName| name.service == call.service;
            let given = self.participants.iter().map(|it| &it.name).find(is_called);
            let Some(name) = given.or(own.filter(is_called)) else {
                assert!(
                    self.participants.is_empty(),
                    "the scenario has no participant of {}; add one with with_participant",
                    call.service
                );
                continue;
            };
            let id = entity_id(name.descriptors, call).and_then(bounded).map_err(|fault| {
                let text = format!("its call of /{} in together: {fault}", target(call));
                of_home(Rejection::new(Code::InvalidArgument, text))
            })?;
            let address = format!("{}/{id}", name.journal);
            if address == home_address {
                return Err(of_home(refused(
                    "a command cannot call its own entity in together; make that change in the command itself",
                )));
            }
            if !self.participants.is_empty() {
                calls.push((self.place(&address), call));
            }
        }
        let mut copies = HashMap::new();
        for (place, call) in calls {
            let Participant { name, entity } = &self.participants[place];
            let (copy, is_deleted) = copies.entry(place).or_insert_with(|| (entity.copy(), false));
            let called = match is_deleted {
                true => Err(refused(
                    "a call in together cannot follow the deletion of its entity; put the deletion last",
                )),
                false => copy.call(call, at.now_ms),
            };
            *is_deleted = called.map_err(|rejection| named(&name.address, rejection))?;
        }
        for (place, (mut copy, _)) in copies {
            copy.run_closes();
            self.participants[place].entity = copy;
        }
        Ok(())
    }
}

fn check(home: &Handled) -> Result<(), Rejection> {
    let bytes = home.together.iter().map(|call| {
        let metadata = call.metadata.iter().map(|(name, value)| name.len() + value.len());
        call.service.len() + call.method.len() + call.payload.len() + metadata.sum::<usize>()
    });
    for (found, what, max) in
        [(home.together.len(), "calls", CALLS_MAX), (bytes.sum(), "bytes of calls", CALL_BYTES_MAX)]
    {
        if found > max {
            return Err(refused(format!(
                "the command has {found} {what} in together; the limit is {max}. Split it, or use a workflow"
            )));
        }
    }
    if !home.together.is_empty() && home.lifetime.ending == Some(Ending::Erased) {
        return Err(refused(
            "a command that uses together cannot erase its entity; erase it with another command",
        ));
    }
    Ok(())
}

fn bounded(id: String) -> Result<String, String> {
    if id.len() > ID_BYTES_MAX {
        return Err(format!(
            "the entity's key has {} bytes; the limit is {ID_BYTES_MAX}",
            id.len()
        ));
    }
    Ok(id)
}

fn refused(message: impl Into<String>) -> Rejection {
    Rejection::new(Code::FailedPrecondition, message)
}

fn named(address: &str, rejection: Rejection) -> Rejection {
    Rejection { message: format!("{address}: {}", rejection.message), ..rejection }
}
