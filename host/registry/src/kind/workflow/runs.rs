//! Which earlier runs of a workflow a trim may take.

use prost::Message as _;

use crate::kind::lives::Lives;
use crate::kind::workflow::events::name;
use crate::kind::workflow::rows::{PresentRun, present_run};
use crate::limits::{REPLAY_BATCH_BYTES, REPLAY_BATCH_EVENTS};
use stead_common::{Address, Message, Seq};
use stead_journal::{Journal, StoreError};
use stead_proto::workflow::v1::Status;

/// Stands for trimmed runs. Every SDK restores a status, and the next run replaces it.
pub fn trimmed_runs() -> Message {
    let status = Status { message: "earlier runs are trimmed".into(), ..Status::default() };
    Message::new("stead.workflow.v1.Status", status.encode_to_vec())
}

/// Where the oldest run begins that has a young event or is the present one, and the time of that event.
pub async fn first_kept_run(
    journal: &Journal,
    address: &Address,
    (first, newest): (Seq, Seq),
    is_young: impl Fn(u64) -> bool,
) -> Result<(Seq, Option<u64>), StoreError> {
    let PresentRun { after, life_began, .. } = present_run(journal, address, newest).await?;
    if after < first || needs_tombstone(journal, address, life_began, newest).await? {
        return Ok((first, None));
    }
    let (mut from, mut kept, mut has_ended) = (first.max(life_began), first, false);
    loop {
        let page = journal.events(address, from, REPLAY_BATCH_EVENTS, REPLAY_BATCH_BYTES).await?;
        for stored in &page.events {
            match name(&stored.event) {
                "Continuing" => has_ended = true,
                "SignalsCarried" | "Continued" if has_ended => {
                    (kept, has_ended) = (stored.seq, false)
                }
                _ => {}
            }
            if stored.seq > after || is_young(stored.at_ms) {
                return Ok((kept, (stored.seq <= after).then_some(stored.at_ms)));
            }
        }
        let Some(last) = page.events.last() else { return Ok((kept, None)) };
        from = last.seq.plus(1);
    }
}

/// The keys of steps have the number of the tombstone before the first run. Earlier releases know it only from the event.
async fn needs_tombstone(
    journal: &Journal,
    address: &Address,
    tombstone: Seq,
    newest: Seq,
) -> Result<bool, StoreError> {
    Ok(tombstone > Seq::ZERO
        && Lives::of(&journal.tasks_of(address).await?).began_at(newest) != tombstone)
}
