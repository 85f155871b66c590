//! What a command with a used idempotency key does again.

use crate::entity::commands::forward::forwarded;
use crate::entity::receipts::{self, KeptAnswer, ReceiptLookup};
use crate::entity::store_errors::unreadable;
use crate::request::Request;
use stead_common::Status;
use stead_journal::Journal;
use stead_registry::{Kind, Live};
use stead_wasm::Answer;

/// How much of a command the stored receipts cover.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CommandRepetition {
    New,
    /// It gets a stored response, and no function runs.
    Answered,
    /// It has run, but its forward runs a function again.
    ForwardsAgain,
}

impl CommandRepetition {
    pub(crate) async fn of(
        journal: &Journal,
        live: &Live,
        request: &Request,
    ) -> Result<Self, Status> {
        let mut request = request.clone();
        let mut without_receipt = Self::New;
        while request.service.kind.folds_journals() && request.check_chain().is_ok() {
            let address = request.address()?;
            let lookup = receipts::look_up(&request, None, Some((journal, &address))).await;
            let ReceiptLookup::Answered(kept, ..) = lookup.map_err(unreadable)? else { break };
            let Ok(KeptAnswer { answer: Answer::Forward(call), .. }) = kept else {
                return Ok(Self::Answered);
            };
            match forwarded(live, call, &request, &address) {
                Ok(next) if next.service.kind != Kind::View => request = next,
                Ok(_) | Err(_) => return Ok(Self::Answered),
            }
            without_receipt = Self::ForwardsAgain;
        }
        Ok(without_receipt)
    }
}
