//! An answer that many callers get.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::request::AnswerId;
use stead_common::Status;
use stead_common::budget::{self, Budget};

pub struct LiveAnswer {
    pub id: AnswerId,
    /// In protobuf's binary encoding.
    pub reply: Bytes,
    encodings: Mutex<Vec<(u8, Bytes)>>,
    budget: Arc<Budget>,
}

impl LiveAnswer {
    /// RESOURCE_EXHAUSTED if the budget has no room for the reply.
    pub(super) fn new(id: AnswerId, reply: Bytes, budget: &Arc<Budget>) -> Result<Self, Status> {
        let reply = cover(budget, reply)?;
        Ok(Self { id, reply, encodings: Mutex::default(), budget: budget.clone() })
    }

    /// The answer in another encoding, which is made for the first caller that wants it. The gateway
    /// numbers the formats.
    pub fn encoded(
        &self,
        format: u8,
        encode: impl FnOnce(Bytes) -> Result<Bytes, Status>,
    ) -> Result<Bytes, Status> {
        let mut encodings = self.encodings.lock();
        if let Some((_, encoded)) = encodings.iter().find(|(known, _)| *known == format) {
            return Ok(encoded.clone());
        }
        let encoded = cover(&self.budget, encode(self.reply.clone())?)?;
        encodings.push((format, encoded.clone()));
        Ok(encoded)
    }
}

fn cover(budget: &Arc<Budget>, bytes: Bytes) -> Result<Bytes, Status> {
    budget::cover(budget, bytes).map_err(|_| {
        Status::resource_exhausted("the node holds too many large live answers; try again later")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_and_its_encodings_count_until_the_last_caller_drops_them() {
        const MIB: usize = 1 << 20;
        let budget = Arc::new(Budget::new(2 * MIB));
        let bytes = |count| Bytes::from(vec![0; count]);
        let new = |count| LiveAnswer::new(AnswerId(1), bytes(count), &budget);
        let answer = new(MIB).unwrap();
        let unread = answer.encoded(0, |_| Ok(bytes(MIB))).unwrap();
        assert!(answer.encoded(1, |_| Ok(bytes(MIB))).is_err());
        drop(answer);
        let code = new(2 * MIB).err().map(|status| status.code);
        assert_eq!(code, Some(stead_common::Code::ResourceExhausted));
        drop(unread);
        assert!(new(2 * MIB).is_ok());
    }
}
