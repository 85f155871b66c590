//! Atomic commands, with the cases that the test kits run too.

use serde_json::{Value, json};
use stead_common::Code;
use stead_tests::model::{EVENT_SOURCED, Model, crash, emit, fail, forward, values};

const CASES: &str = include_str!("../../../guests/tck-model/tests/together.txt");

fn steps(words: &str) -> Vec<Value> {
    let of_word = |word: &str| match (word.split_once('*'), word.split_once(':'), word) {
        (Some((times, word)), ..) => vec![steps(word); times.parse().expect("a number")].concat(),
        (_, Some((id, word)), _) => vec![json!({"together": {"id": id, "actions": steps(word)}})],
        (.., "read") => Vec::new(),
        (.., "fail") => vec![fail("no")],
        (.., "crash") => vec![crash()],
        (.., "forward") => vec![forward("d", &[])],
        (.., "delete" | "erase") => vec![json!({word: {}})],
        _ => vec![emit(word)],
    };
    words.split(' ').flat_map(of_word).collect()
}

#[tokio::test]
async fn the_host_has_the_rules_and_errors_of_the_test_kits() {
    let model = Model::start(EVENT_SOURCED).await;
    let path = format!("/{}/Call", model.kind.two);
    let mut states = "";
    for (words, expected) in CASES.lines().filter_map(|line| line.split_once(" => ")) {
        let request = json!({"id": "a", "actions": steps(words)});
        let answer = model.host.services.post(&path, &request).await;
        if let Some((code, message)) = expected.split_once(' ') {
            let code = code.parse().ok().and_then(Code::from_u32).expect("a code");
            assert_eq!(answer.refused(400, code.name()), message, "{words}");
        } else {
            answer.ok();
            states = expected;
        }
        let found = [model.two("a").await, model.two("b").await, model.two("c").await];
        assert_eq!(found.join(","), states, "{words}");
    }
    assert_eq!(model.host.metric("stead_crashes_total").await, 0.0);
}

/// In TypeScript and Python, the participants share the instance that crashes.
#[tokio::test]
async fn a_crash_of_the_home_or_of_a_participant_stores_nothing() {
    let model = Model::start(EVENT_SOURCED).await;
    model.process("a", &steps("X b:x crash")).await.refused(500, "internal");
    let crashed = model.process("a", &steps("X b:x c:crash")).await;
    let message = crashed.refused(500, "internal");
    assert!(message.starts_with("tck-two/c: "), "{message}");
    assert_eq!(model.state("a", &steps("A b:1 c:2")).await, "A");
    assert_eq!(model.stored_by_two("b").await, values(&["1"]));
    assert_eq!(model.stored_by_two("c").await, values(&["2"]));
}
