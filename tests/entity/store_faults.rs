//! What callers and entities see when the store fails.

use stead_common::{Code, Message, Seq};
use stead_journal::{AppendError, EntityWrite, Fence, Store, StoreError};

use crate::node::{TestNode, cart, eventually, shared, spawn};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_fails_the_command_and_what_hung_on_it_and_nothing_else() {
    let node = shared(TestNode::with(&["shopping-cart"]).await);
    node.add("ada", "kettle").await.unwrap();
    let hold = node.store.hold().await;
    let first = spawn({
        let node = node.clone();
        async move { node.add("ada", "cup").await }
    });
    eventually("the first turn", || node.entities.hot_one(&cart("ada")).unwrap().seq.0 == 2).await;
    let second = spawn({
        let node = node.clone();
        async move { node.add("ada", "pot").await }
    });
    eventually("the second turn", || node.entities.hot_one(&cart("ada")).unwrap().seq.0 == 3).await;
    let read = spawn({
        let node = node.clone();
        async move { node.cart("ada").await }
    });
    node.store.fail_next(StoreError::Full { reason: "no space".into() });
    drop(hold);

    assert_eq!(first.await.unwrap().unwrap_err().code, Code::ResourceExhausted);
    // In the same batch, or in one after it.
    let second = second.await.unwrap().unwrap_err();
    assert!(matches!(second.code, Code::Aborted | Code::ResourceExhausted), "{second}");
    // The read saw what was not stored, or came after the instance had been replaced.
    match read.await.unwrap() {
        Ok(items) => assert_eq!(items, ["kettle x 1"]),
        Err(status) => {
            assert!(matches!(status.code, Code::Aborted | Code::ResourceExhausted), "{status}");
        }
    }
    assert_eq!(node.cart("ada").await.unwrap(), ["kettle x 1"]);
    node.add("ada", "cup").await.unwrap();
    assert_eq!(node.cart("ada").await.unwrap(), ["cup x 1", "kettle x 1"]);
    assert_eq!(node.stored_events(&cart("ada")).await, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_writer_costs_the_first_its_instance_not_its_state() {
    let node = TestNode::with(&["shopping-cart"]).await;
    node.add("ada", "kettle").await.unwrap();
    let stored = node.journal.events(&cart("ada"), Seq(1), 1, 1 << 20).await.unwrap();
    let event: Message = stored.events[0].event.clone();
    let write = EntityWrite {
        events: vec![event],
        ..EntityWrite::new(cart("ada"), Fence::default(), Seq(1), 0)
    };
    node.store.commit(&[write], &[]).await.unwrap();

    assert_eq!(node.add("ada", "cup").await.unwrap_err().code, Code::Aborted);
    assert_eq!(node.cart("ada").await.unwrap(), ["kettle x 2"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_commit_of_unknown_outcome_nothing_is_acknowledged() {
    let node = TestNode::with(&["shopping-cart"]).await;
    node.add("ada", "kettle").await.unwrap();
    node.store.fail_next(StoreError::Poisoned { reason: "fsync failed".into() });
    assert_eq!(node.add("ada", "cup").await.unwrap_err().code, Code::Unknown);
    assert_eq!(node.add("ada", "cup").await.unwrap_err().code, Code::Unavailable);
    assert_eq!(node.add("bob", "cup").await.unwrap_err().code, Code::Unavailable);
    assert!(node.journal.stopped().unwrap().contains("fsync failed"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_that_the_full_queue_refuses_cost_nobody_a_write_before_them() {
    let node = shared(TestNode::with(&["shopping-cart"]).await);
    node.add("ada", "kettle").await.unwrap();
    let hold = node.store.hold().await;
    let stored = spawn({
        let node = node.clone();
        async move { node.add("ada", "cup").await }
    });
    eventually("the turn", || node.entities.hot_one(&cart("ada")).unwrap().seq.0 == 2).await;
    // A commit that began later would make room in the queue again.
    eventually("the commit", || node.store.waiting() == 1).await;
    // Others fill the queue behind it, without waiting for their commits.
    let filler = |n: u64, bytes: usize| EntityWrite {
        events: vec![Message::new("t.Filler", vec![0; bytes])],
        ..EntityWrite::new(cart(&format!("filler-{n}")), Fence::default(), Seq::ZERO, 0)
    };
    let mut commits = Vec::new();
    for bytes in [1 << 20, 1] {
        loop {
            let commit = node.journal.append(filler(commits.len() as u64, bytes));
            match commit.outcome() {
                None => commits.push(commit),
                Some(outcome) => break assert!(matches!(outcome, Err(AppendError::Busy))),
            }
        }
    }
    assert_eq!(node.add("ada", "pot").await.unwrap_err().code, Code::ResourceExhausted);
    // The instance that saw the refused write is gone; the next one must see the one before it.
    let read = spawn({
        let node = node.clone();
        async move { node.cart("ada").await }
    });
    drop(hold);
    stored.await.unwrap().unwrap();
    assert_eq!(read.await.unwrap().unwrap(), ["cup x 1", "kettle x 1"]);
    for commit in commits {
        commit.wait().await.unwrap();
    }
}
