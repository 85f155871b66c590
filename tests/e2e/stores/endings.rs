//! Deletion, erasure, expiry and trimming, on both stores. The guest is `tests/guests/endings`.

mod backlog;
mod commands;
mod deletions;
mod erasures;
mod forks;
mod gate;
mod lives;
mod lost_erasures;
mod offsets;
mod old_work;
mod older_releases;
mod trimming;

use stead_tests::Answer;
use stead_tests::endings::{histories, on_both_stores};
use stead_tests::rng::Rng;

/// Deleted entities are purged at the host's next look.
const NO_GRACE: &[&str] = &["--purge-after=0s"];

#[track_caller]
fn is_refused(answer: Answer, code: &str, words: &[&str]) {
    let (body, text) = (answer.json(), answer.text());
    assert!(body["code"] == code && words.iter().all(|it| text.contains(it)), "{words:?}: {text}");
}

#[tokio::test]
async fn random_histories_keep_all_that_should_stay() {
    let seed = Rng::from_env().number();
    on_both_stores(async |kind| histories::run(kind, 400, seed).await).await;
}
