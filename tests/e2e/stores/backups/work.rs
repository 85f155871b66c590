//! Work that a host does by itself: an effect, a timer, and an event for a consumer and a view.

use serde_json::json;
use stead_tests::Host;
use stead_tests::eventually::becomes;
use stead_tests::model::{self, EVENT_SOURCED};

use crate::node::consumers::{catches_up, consumer};

const GROUP: &str = "tck-model/tck";

/// The host must have the guest with every kind.
pub async fn leave_to(host: &Host, id: &str) {
    let actions = json!([
        model::emit("set;"),
        model::synchronous(id, &[model::emit("effect;")]),
        {"setTimer": {"name": "now", "afterMs": "0", "actions": [model::emit("timer;")]}},
    ]);
    let path = format!("/{}/Process", EVENT_SOURCED.model);
    host.services.post(&path, &json!({"id": id, "actions": actions})).await.ok();
}

/// How often the timer has fired, and how often the effect was delivered.
async fn done(host: &Host, id: &str) -> [usize; 2] {
    let count = async |service, value: &str| {
        let events = host.events(service, id).await;
        events.iter().filter(|event| event["json"]["value"] == value).count()
    };
    [count(EVENT_SOURCED.model, "timer;").await, count(EVENT_SOURCED.two, "effect;").await]
}

pub async fn waits(host: &Host, id: &str) {
    host.logs("effects, timers and consumers are paused").await;
    assert_ne!(consumer(host, GROUP).await["behind"], 0);
    assert_eq!(done(host, id).await, [0, 0]);
    assert_eq!(host.metric("stead_paused").await, 1.0);
    for metric in ["stead_effects_total", "stead_timers_total", "stead_consumed_events_total"] {
        assert_eq!(host.metric(metric).await, 0.0, "{metric}");
    }
}

pub async fn gets_done(host: &Host, id: &str) {
    becomes("the timer and the effect", [1, 1], async || done(host, id).await).await;
    catches_up(host, GROUP).await;
    assert_eq!(host.metric("stead_paused").await, 0.0);
}
