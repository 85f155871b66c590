use std::future::poll_fn;
use std::sync::Mutex;

use futures_util::FutureExt;

use super::*;

struct Node {
    live: Arc<Mutex<Vec<&'static str>>>,
    revision: watch::Sender<Revision>,
    draining: watch::Sender<bool>,
}

impl Node {
    fn new() -> (Self, Health) {
        let live = Arc::new(Mutex::new(vec!["shop.Carts"]));
        let (revision, revisions) = watch::channel(Revision(1));
        let (draining, drains) = watch::channel(false);
        let known = Arc::clone(&live);
        let is_live = Arc::new(move |name: &str| known.lock().unwrap().contains(&name));
        (
            Self { live, revision, draining },
            Health { is_live, revision: revisions, draining: drains },
        )
    }

    fn deploy(&self, services: &[&'static str]) {
        *self.live.lock().unwrap() = services.to_vec();
        self.revision.send_modify(|revision| revision.0 += 1);
    }
}

fn about(service: &str) -> HealthCheckRequest {
    HealthCheckRequest { service: service.to_owned() }
}

fn check(health: &Health, service: &str) -> Result<ServingStatus, stead_common::Code> {
    let answer = health.check(&about(service));
    answer.map(|response| response.status()).map_err(|status| status.code)
}

#[test]
fn checks_the_node_and_its_services() {
    let (node, health) = Node::new();
    assert_eq!(check(&health, ""), Ok(ServingStatus::Serving));
    assert_eq!(check(&health, "shop.Carts"), Ok(ServingStatus::Serving));
    assert_eq!(check(&health, "shop.Gone"), Err(stead_common::Code::NotFound));
    node.draining.send_replace(true);
    assert_eq!(check(&health, ""), Ok(ServingStatus::NotServing));
    assert_eq!(check(&health, "shop.Carts"), Ok(ServingStatus::NotServing));
}

#[tokio::test]
async fn a_watch_tells_each_change_once_and_ends_with_the_node() {
    let (node, health) = Node::new();
    let (replies, _opened, mut answers) = Replies::new();
    let watching = tokio::spawn(health.watch(about("bank.Accounts"), replies));
    let mut next = async || {
        let message = poll_fn(|cx| answers.poll_next(cx)).await?;
        Some(HealthCheckResponse::decode(message).unwrap().status())
    };
    assert_eq!(next().await, Some(ServingStatus::ServiceUnknown));
    node.deploy(&["shop.Carts", "bank.Accounts"]);
    assert_eq!(next().await, Some(ServingStatus::Serving));
    // A deployment that changes nothing for this service is not told.
    node.deploy(&["bank.Accounts"]);
    tokio::task::yield_now().await;
    assert_eq!(next().now_or_never(), None);
    node.deploy(&[]);
    assert_eq!(next().await, Some(ServingStatus::ServiceUnknown));
    node.deploy(&["bank.Accounts"]);
    assert_eq!(next().await, Some(ServingStatus::Serving));
    node.draining.send_replace(true);
    assert_eq!(next().await, Some(ServingStatus::NotServing));
    assert_eq!(next().await, None);
    assert_eq!(watching.await.unwrap(), Ok(()));
}
