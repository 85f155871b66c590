//! The cases of `tests/together.txt` in the test kit.

use super::*;
use crate::api::{Delete, Erase, Together};

fn actions(word: &str) -> Vec<Action> {
    if let Some((times, word)) = word.split_once('*') {
        return (0..times.parse().unwrap()).flat_map(|_: u32| actions(word)).collect();
    }
    vec![match (word.split_once(':'), word) {
        (Some((id, word)), _) => {
            Action::Together(Together { id: id.into(), actions: request(actions(word)).actions })
        }
        (_, "read") => return Vec::new(),
        (_, "fail") => Action::Fail(Fail { message: "no".into() }),
        (_, "forward") => Action::Forward(Forward { id: "d".into(), ..Forward::default() }),
        (_, "delete") => Action::Delete(Delete {}),
        (_, "erase") => Action::Erase(Erase {}),
        _ => emit(word),
    }]
}

fn entity(id: &str) -> Scenario<Model> {
    Scenario::new(id).serving(EventSourcedTwo::<Model>(), "tck-two")
}

#[test]
fn the_kit_has_the_rules_and_errors_of_the_host() {
    let states = |home: &Scenario<Model>| {
        let all = [home, home.participant("tck-two/b"), home.participant("tck-two/c")];
        all.map(|it| it.state().text.as_str()).join(",")
    };
    let mut home = entity("a").with_participant(entity("b")).with_participant(entity("c"));
    let lines = include_str!("../../../tests/together.txt").lines();
    for (words, expected) in lines.filter_map(|line| line.split_once(" => ")) {
        let before = states(&home);
        let then = home.when(EventSourcedTwo::call, request(words.split(' ').flat_map(actions)));
        let error = then.rejection().map(|it| format!("{} {}", it.code as u32, it.message));
        home = then.and();
        assert!(error.is_none() || states(&home) == before, "{words}");
        assert_eq!(error.unwrap_or_else(|| states(&home)), expected, "{words}");
    }
}

#[test]
#[should_panic(expected = "the scenario has no participant tck-two/c")]
fn a_missing_participant_fails_the_test() {
    entity("a").with_participant(entity("b")).when(EventSourcedTwo::call, request(actions("c:x")));
}

#[test]
#[should_panic(expected = "the scenario has no participant of stead.tck.v1.EventSourcedTwo")]
fn a_service_that_is_missing_among_the_participants_fails_the_test() {
    let model = |id: &str| Scenario::new(id).serving(EventSourcedModel::<Model>(), "tck-model");
    model("a").with_participant(model("b")).when(EventSourcedTwo::call, request(actions("c:x")));
}

#[test]
fn a_key_that_is_too_long_is_refused() {
    let word = format!("{}:x", "b".repeat(1_025));
    entity("a")
        .when(EventSourcedTwo::call, request(actions(&word)))
        .then_rejected(Code::InvalidArgument);
}
