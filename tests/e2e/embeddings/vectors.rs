//! The inbox's `apply` is a loop over floats, which the compiler turns into vector instructions.

use serde_json::{Value, json};
use stead_tests::host::Options;

/// The loop ends with numbers that do not fill a vector.
const DIMENSIONS: usize = 67;
const EVENTS: usize = 6;

#[tokio::test]
#[ignore = "long"]
async fn a_journal_of_floats_folds_to_the_same_bits_as_without_vector_instructions() {
    let host = Options::default().start().await;
    host.deploy("ticket-router").await;
    for event in 0..EVENTS {
        let mut vector: Vec<f32> = (0..DIMENSIONS)
            .map(|index| ((event * DIMENSIONS + index) as f32).sin() / 7.0)
            .collect();
        // Some vector units flush such numbers to zero.
        vector[1] = f32::MIN_POSITIVE / 3.0;
        let request = json!({"inbox": "shop", "team": "billing", "embedding": {"vector": vector}});
        host.stead(&["call", "--as-operator", "Inboxes/Learn", &request.to_string()]).await.ok();
    }
    let host = host.kill_and_restart().await;
    let read = async |part: &str| {
        host.stead(&["entity", part, "Inboxes/shop", "--format", "json"]).await.ok().json()
    };

    let journal = read("events").await;
    let state = read("state").await;
    for index in 0..DIMENSIONS {
        let mut weight = 0.0_f32;
        for event in 0..EVENTS {
            let learnt = &journal["events"][event]["json"];
            weight += float(&learnt["steps"][0]["size"]) * float(&learnt["vector"][index]);
        }
        let folded = float(&state["json"]["teams"][0]["weights"][index]);
        assert_eq!(folded.to_bits(), weight.to_bits(), "weight {index}");
    }
}

fn float(number: &Value) -> f32 {
    number.as_f64().expect("a number") as f32
}
