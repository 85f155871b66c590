//! Wall clocks that jump. They must not affect ownership.

use stead_common::testing::PATIENCE;
use stead_tests::load::Load;
use stead_tests::rng::Rng;

use crate::support::{seconds, three};

const HOUR: i64 = 60 * 60;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn jumps_of_an_hour_kill_no_node() {
    let mut rng = Rng::from_env();
    let cluster = three(|setup| setup.with_clocks()).await;
    let load = Load::start(cluster.services(), &mut rng);
    load.progress(200, PATIENCE).await;
    let lives = cluster.lives();
    for (node, jump) in [(0, HOUR), (1, -HOUR), (0, 0), (2, HOUR)] {
        cluster.move_clock(node, jump);
        seconds(8).await;
        load.progress(100, PATIENCE).await;
        assert_eq!(cluster.lives(), lives, "a jump of {jump} s killed a node");
    }
    load.stop().await.check(cluster.host(0)).await;
    cluster.check_rows();
}
