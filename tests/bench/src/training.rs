//! Loads for profile-guided optimisation, on hot paths that no benchmark takes: cached responses, live methods and
//! replicated entities. The compiler would otherwise make them small rather than fast.

use bytes::Bytes;
use prost::Message as _;
use serde_json::json;
use stead_tests::cart;
use stead_tests::cluster::Setup;
use stead_tests::eventually::becomes;
use stead_tests::live_carts::LiveCarts;

use crate::Settings;
use crate::load::{self, Until};
use crate::measures::{add, big, call};

const CONNECTIONS: usize = 64;
const CALLERS_PER_CART: usize = 10;
const INCREMENT: &str = "/replicated.model.Counters/Increment";

pub async fn run(settings: &Settings) -> anyhow::Result<()> {
    let ids: Vec<_> = (0..settings.carts).map(|number| format!("entity-{number}")).collect();
    let until = Until::Elapsed(settings.time * 3);
    cached_responses(&ids, until).await?;
    live_methods(&ids, until).await?;
    replicated_entities(&ids, until).await
}

async fn cached_responses(rooms: &[String], until: Until) -> anyhow::Result<()> {
    let host = big().start().await;
    host.deploy("chat").await;
    let requests = |method: &str, body: &[u8]| -> Vec<Bytes> {
        let paths = rooms.iter().map(|room| format!("/chat/{room}/messages"));
        paths.map(|path| load::request(method, &path, "application/json", body)).collect()
    };
    let messages = requests("POST", br#"{"author":"Ada","text":"Hello"}"#);
    call(host.services.address(), &messages, CONNECTIONS, Until::Sent).await?;
    call(host.services.address(), &requests("GET", b""), CONNECTIONS, until).await?;
    Ok(())
}

async fn live_methods(users: &[String], until: Until) -> anyhow::Result<()> {
    let host = big().start().await;
    host.deploy(cart::GUEST).await;
    let additions: Vec<_> = users.iter().map(|user| add(user, 1)).collect();
    call(host.services.address(), &additions, CONNECTIONS, Until::Sent).await?;
    let callers = LiveCarts::connect(&host, &[users; CALLERS_PER_CART].concat());
    callers.all_see(1).await;
    call(host.services.address(), &additions, CONNECTIONS, Until::Sent).await?;
    call(host.services.address(), &additions, CONNECTIONS, until).await?;
    callers.all_see(2).await;
    Ok(())
}

async fn replicated_entities(counters: &[String], until: Until) -> anyhow::Result<()> {
    let cluster = Setup::nodes(2).start(cart::GUEST).await;
    cluster.host(0).deploy("replicated-model").await;
    // A string encodes as a message that has it as its first field.
    let increment =
        |id: &String| load::request("POST", INCREMENT, "application/proto", &id.encode_to_vec());
    let increments: Vec<_> = counters.iter().map(increment).collect();
    for services in cluster.services() {
        let voters = async || services.get("/model/Voters/any").await.json();
        becomes("the nodes know each other", json!({"state": "2"}), voters).await;
        call(services.address(), &increments, CONNECTIONS, until).await?;
    }
    Ok(())
}
