//! Hands the new answers of all queries to their callers in rounds.
//!
//! A message that leaves alone costs a write to a socket, which takes longer than its evaluation. The messages of
//! one round share the writes of their connections.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;

use crate::live_query::answer::LiveAnswer;
use crate::live_query::broadcast::Broadcast;

/// Its task ends when it is dropped.
pub(super) struct Publisher(mpsc::UnboundedSender<Publication>);

/// A query rests for at least a pause after each answer, so the number of queries bounds the queue.
type Publication = (Arc<Broadcast>, Arc<LiveAnswer>);

impl Publisher {
    /// A pause follows each round. So on a quiet node an answer leaves at once.
    pub(super) fn start(pause: Duration) -> Self {
        let (sender, mut queue) = mpsc::unbounded_channel();
        stead_common::spawn(async move {
            let mut round = Vec::<Publication>::new();
            while queue.recv_many(&mut round, usize::MAX).await > 0 {
                round.drain(..).for_each(|(answers, answer)| answers.send(Ok(answer)));
                tokio::time::sleep(pause).await;
            }
        });
        Self(sender)
    }

    /// The first answer of a query does not wait for a round.
    pub(super) fn publish(&self, answers: &Arc<Broadcast>, answer: LiveAnswer) {
        match answers.has_answered() {
            // An error means that the runtime is ending.
            true => _ = self.0.send((answers.clone(), Arc::new(answer))),
            false => answers.send(Ok(Arc::new(answer))),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll, Waker};

    use bytes::Bytes;

    use super::*;
    use crate::live_query::answer::AnswerRoom;
    use crate::request::AnswerId;
    use stead_common::{FairBudget, Status};

    const PAUSE: Duration = Duration::from_millis(20);

    fn answer(id: u64) -> LiveAnswer {
        let room = AnswerRoom { budget: Arc::new(FairBudget::new(0)), service: "s".into() };
        LiveAnswer::new(AnswerId(id), Bytes::new(), &room).expect("it is small")
    }

    /// None after an error.
    fn newest(answers: &Arc<Broadcast>) -> Option<u64> {
        match answers.listen().poll_next(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(newest) => Some(newest.ok()?.id.0),
            Poll::Pending => panic!("there is no answer"),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn answers_leave_at_once_on_a_quiet_node_and_together_on_a_busy_one() {
        let publisher = Publisher::start(PAUSE);
        let queries = [(); 3].map(|()| Arc::<Broadcast>::default());
        queries.iter().for_each(|query| publisher.publish(query, answer(1)));
        assert_eq!(queries.each_ref().map(newest), [Some(1); 3]);
        for query in &queries {
            publisher.publish(query, answer(2));
            tokio::time::sleep(PAUSE / 4).await;
        }
        assert_eq!(queries.each_ref().map(newest), [Some(2), Some(1), Some(1)]);
        queries[2].send(Err(Status::unavailable("it has ended")));
        tokio::time::sleep(PAUSE / 2).await;
        assert_eq!(queries.each_ref().map(newest), [Some(2), Some(2), None]);
    }
}
