//! The test's stand-in for the interface `connections`. A command changes a copy, which counts if it is accepted.

use std::any::Any;
use std::cell::{RefCell, RefMut};
use std::rc::Rc;

use super::lasting::LastingValues;
use super::open::OpenConnection;
use crate::call::{CONNECTION, Metadata};
use crate::rejection::{Code, Rejection};

const CHANGES_MAX: usize = 10_000;
const SENT_BYTES_MAX: usize = 4 << 20;
const ATTACHMENT_BYTES_MAX: usize = 2 << 10;

/// None unless an event-sourced or value entity is under test.
#[derive(Clone, Default)]
pub(crate) struct ConnectionHost(Option<Rc<RefCell<Draft>>>);

/// The connections as the running command has changed them.
#[derive(Default)]
struct Draft {
    clients: Vec<FakeClient>,
    own_id: Option<String>,
    changes: usize,
    sent_bytes: usize,
    attached_bytes_max: usize,
}

/// A connection with its other end.
#[derive(Clone)]
pub(crate) struct FakeClient {
    pub connection: OpenConnection,
    pub phase: ClientPhase,
    pub error: Option<Code>,
    pub received: Vec<Vec<u8>>,
    pub opening_metadata: Metadata,
    pub lasting: LastingValues,
    /// Runs the closing turn. Only the scenario knows its type.
    pub closer: Rc<dyn Any>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClientPhase {
    Open,
    /// The entity has yet to get the closing turn.
    Closing,
    Ended,
}

impl FakeClient {
    pub fn new(id: &str, method: &str, opening_metadata: Metadata, closer: Rc<dyn Any>) -> Self {
        let connection =
            OpenConnection { id: id.into(), method: method.into(), attachment: Vec::new() };
        Self {
            connection,
            phase: ClientPhase::Open,
            error: None,
            received: Vec::new(),
            opening_metadata,
            lasting: LastingValues::default(),
            closer,
        }
    }

    pub fn is_open(&self) -> bool {
        self.phase == ClientPhase::Open
    }

    /// No closing turn follows.
    pub fn lose_entity(&mut self) {
        if self.is_open() {
            self.error = Some(Code::NotFound);
        }
        self.phase = ClientPhase::Ended;
    }
}

impl ConnectionHost {
    pub fn of_command(clients: &[FakeClient], metadata: &Metadata) -> Self {
        let own_id = metadata.get(CONNECTION).map(String::from);
        let draft = Draft { clients: clients.to_vec(), own_id, ..Draft::default() };
        Self(Some(Rc::new(RefCell::new(draft))))
    }

    pub fn check_limits(&self) -> Result<(), Rejection> {
        let draft = self.draft();
        for (found, what, max) in [
            (draft.changes, "changes of connections", CHANGES_MAX),
            (draft.sent_bytes, "bytes of messages", SENT_BYTES_MAX),
            (draft.attached_bytes_max, "bytes in an attachment", ATTACHMENT_BYTES_MAX),
        ] {
            if found > max {
                let text = format!("the command has {found} {what}; the limit is {max}");
                return Err(Rejection::new(Code::ResourceExhausted, text));
            }
        }
        Ok(())
    }

    pub fn take_clients(&self) -> Vec<FakeClient> {
        std::mem::take(&mut self.draft().clients)
    }

    pub(super) fn list_open(&self) -> Vec<OpenConnection> {
        let draft = self.draft();
        let open = draft.clients.iter().filter(|client| client.is_open());
        open.map(|client| client.connection.clone()).collect()
    }

    pub(super) fn find(&self, id: &str) -> Option<OpenConnection> {
        let draft = self.draft();
        let client = draft.clients.iter().find(|client| client.connection.id == id)?;
        let is_known = client.is_open() || draft.own_id.as_deref() == Some(id);
        is_known.then(|| client.connection.clone())
    }

    pub(super) fn send(&self, id: &str, payload: &[u8]) {
        self.draft().deliver(payload, |connection| connection.id == id);
    }

    pub(super) fn broadcast(&self, method: &str, payload: &[u8], except: &[String]) {
        self.draft().deliver(payload, |connection| {
            connection.method == method && !except.contains(&connection.id)
        });
    }

    pub(super) fn attach(&self, id: &str, attachment: &[u8]) {
        let mut draft = self.draft();
        draft.attached_bytes_max = draft.attached_bytes_max.max(attachment.len());
        if let Some(client) = draft.change(id) {
            client.connection.attachment = attachment.to_vec();
        }
    }

    pub(super) fn close(&self, id: &str, code: u32, _reason: &str) {
        if let Some(client) = self.draft().change(id) {
            client.phase = ClientPhase::Closing;
            client.error = (code != 0).then(|| Code::from_number(code));
        }
    }

    fn draft(&self) -> RefMut<'_, Draft> {
        self.0
            .as_ref()
            .expect("only event-sourced and value entities have connections")
            .borrow_mut()
    }
}

impl Draft {
    fn change(&mut self, id: &str) -> Option<&mut FakeClient> {
        self.changes += 1;
        self.clients.iter_mut().find(|client| client.is_open() && client.connection.id == id)
    }

    fn deliver(&mut self, payload: &[u8], is_meant: impl Fn(&OpenConnection) -> bool) {
        self.changes += 1;
        self.sent_bytes += payload.len();
        for client in &mut self.clients {
            if client.is_open() && is_meant(&client.connection) {
                client.received.push(payload.to_vec());
            }
        }
    }
}
