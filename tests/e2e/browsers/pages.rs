//! The pages of the examples, in a browser. They share one cluster, because it takes long to start.

use stead_tests::Client;
use stead_tests::cluster::Setup;
use stead_tests::eventually::becomes;
use stead_tests::files;

use crate::browsers::run_script;

const PAGES: [(&str, &str); 3] =
    [("votes", "/polls"), ("presence", "/rooms"), ("shared-document", "/notes")];

#[tokio::test]
async fn two_people_use_each_page_at_two_of_three_nodes() {
    let chromium = files::program("chromium");
    let cluster = Setup::nodes(3).start(stead_tests::cart::GUEST).await;
    let nodes = cluster.services();
    for (guest, path) in PAGES {
        cluster.host(0).deploy(guest).await;
        for node in &nodes {
            becomes(path, 200, async || node.get(path).await.status.as_u16()).await;
        }
    }
    let nodes: Vec<_> = nodes.iter().map(Client::base).collect();
    run_script("pages", "two", &chromium, &nodes, &[]).await;
}
