//! The room of `examples/typescript/chat`, in two browsers.

use stead_tests::cluster::Setup;
use stead_tests::eventually::becomes;
use stead_tests::files;

use crate::browsers::run_script;

#[tokio::test]
async fn two_people_at_two_nodes_keep_their_room_when_its_node_is_killed() {
    let chromium = files::program("chromium");
    let mut cluster = Setup::nodes(2).start(stead_tests::cart::GUEST).await;
    cluster.host(0).deploy("chat-ts").await;
    let nodes = cluster.services();
    for node in &nodes {
        becomes("the page", 200, async || node.get("/chat").await.status.as_u16()).await;
    }
    let arguments = [nodes[0].base(), nodes[1].base()];
    let script = run_script("chat", "kill", &chromium, &arguments, &[]);
    let kill = async {
        // The script's third text asks for the kill.
        let texts = async || cluster.number("SELECT count(*) FROM journal");
        becomes("stored texts", 3, texts).await;
        let owner = cluster
            .sql("SELECT DISTINCT encode(owner, 'hex') FROM shard JOIN journal USING (shard_id)");
        let owner = (0..2).find(|node| cluster.node_id(*node) == owner.trim()).expect("an owner");
        cluster.kill(owner);
    };
    tokio::join!(script, kill);
}
