use stead_sdk::Code;
use stead_sdk::testing::Scenario;

use super::*;
use crate::embedder::Embedding;
use crate::inbox::TEAMS_MAX;

fn embedding(model: &str, vector: &[f32]) -> Option<Embedding> {
    Some(Embedding { vector: vector.to_vec(), model: model.into(), tokens: 3 })
}

fn ticket(model: &str, vector: &[f32]) -> EmbeddedTicket {
    EmbeddedTicket { inbox: "shop".into(), embedding: embedding(model, vector) }
}

fn correction(team: &str, vector: &[f32]) -> EmbeddedCorrection {
    EmbeddedCorrection {
        inbox: "shop".into(),
        embedding: embedding("small", vector),
        team: team.into(),
    }
}

fn trained() -> Scenario<Inbox> {
    Scenario::<Inbox>::new("shop")
        .when(Inbox::learn, correction("billing", &[1.0, 0.0]))
        .and()
        .when(Inbox::learn, correction("shipping", &[0.0, 1.0]))
        .and()
}

#[test]
fn a_ticket_goes_to_the_team_of_similar_ones() {
    for (vector, team) in [([0.96, 0.28], "billing"), ([0.28, 0.96], "shipping")] {
        let predicted = trained().when(Inbox::predict, ticket("small", &vector));
        assert_eq!(predicted.reply().guesses[0].team, team);
    }
}

#[test]
fn the_score_counts_predictions_that_were_right_before_their_correction() {
    trained()
        .when(Inbox::learn, correction("billing", &[1.0, 0.0]))
        .then_reply(Score { tickets: 3, right: 1 })
        .and()
        .when(Inbox::learn, correction("shipping", &[1.0, 0.0]))
        .then_reply(Score { tickets: 4, right: 1 });
}

#[test]
fn vectors_of_another_model_are_rejected() {
    for other in [ticket("large", &[1.0, 0.0]), ticket("small", &[1.0])] {
        trained().when(Inbox::predict, other).then_rejected(Code::FailedPrecondition);
    }
}

#[test]
fn a_correction_needs_a_team_and_finite_numbers() {
    for bad in [correction("", &[1.0, 0.0]), correction("billing", &[f32::NAN, 0.0])] {
        trained().when(Inbox::learn, bad).then_rejected(Code::InvalidArgument);
    }
}

#[test]
fn the_number_of_teams_is_limited() {
    let mut inbox = Scenario::<Inbox>::new("shop");
    for number in 0..TEAMS_MAX {
        inbox = inbox.when(Inbox::learn, correction(&format!("team {number}"), &[1.0])).and();
    }
    inbox.when(Inbox::learn, correction("another", &[1.0])).then_rejected(Code::FailedPrecondition);
}
