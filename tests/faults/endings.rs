//! Long rounds of erasures between kills, and of random histories with purges.

use stead_tests::endings::{histories, marks, on_both_stores};
use stead_tests::rng::Rng;

#[tokio::test]
#[ignore = "long"]
async fn erasures_end_whenever_the_host_is_killed() {
    let seed = Rng::from_env().number();
    on_both_stores(async |kind| marks::erase_between_kills(kind, 30, seed).await).await;
}

#[tokio::test]
#[ignore = "long"]
async fn another_node_ends_the_erasures_of_one_that_is_killed() {
    let mut rng = Rng::from_env();
    for _ in 0..4 {
        marks::erase_while_shards_move(libc::SIGKILL, rng.number()).await;
    }
}

#[tokio::test]
#[ignore = "long"]
async fn long_random_histories_keep_all_that_should_stay() {
    let mut rng = Rng::from_env();
    for seed in [(); 3].map(|()| rng.number()) {
        on_both_stores(async |kind| histories::run(kind, 1_600, seed).await).await;
    }
}
