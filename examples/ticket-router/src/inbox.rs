//! An entity whose state is a classifier: softmax regression, with one step of gradient descent for each correction.

use std::collections::BTreeMap;

use stead_sdk::{Context, EventSourced, Events, Outcome, Rejection, reject};

use crate::api::{
    Classifier, EmbeddedCorrection, EmbeddedTicket, Guess, Inboxes, Learnt, Prediction, Score,
    Step, Team,
};
use crate::embedder::Embedding;

pub const TEAMS_MAX: usize = 32;
const TEAM_BYTES_MAX: usize = 100;
/// It suits vectors of length 1.
const LEARNING_RATE: f32 = 2.0;
/// Stands for the teams that are not known yet. Otherwise the first team would always be certain, and learn nothing.
const OTHER_TEAM_LOGIT: f32 = 0.0;

#[derive(Default)]
pub struct Inbox {
    /// The pretrained model from whose vectors the weights were learnt.
    model: String,
    /// By team.
    weights: BTreeMap<String, Vec<f32>>,
    score: Score,
}

#[derive(Events)]
pub enum Event {
    Learnt(Learnt),
}

impl Inboxes for Inbox {
    fn predict(
        &self,
        ctx: &mut Context<Self>,
        ticket: EmbeddedTicket,
    ) -> Outcome<Self, Prediction> {
        if self.weights.is_empty() {
            reject!(FailedPrecondition, "this inbox knows no team yet; send it a correction first");
        }
        let embedding = self.checked(ticket.embedding)?;
        ctx.reply(Prediction { guesses: softmax(&self.logits(&embedding.vector)) })
    }

    fn learn(
        &self,
        ctx: &mut Context<Self>,
        correction: EmbeddedCorrection,
    ) -> Outcome<Self, Score> {
        let team = correction.team;
        if team.is_empty() || team.len() > TEAM_BYTES_MAX {
            reject!(InvalidArgument, "team must have 1 to {TEAM_BYTES_MAX} bytes");
        }
        let is_known = self.weights.contains_key(&team);
        if !is_known && self.weights.len() >= TEAMS_MAX {
            reject!(FailedPrecondition, "an inbox has at most {TEAMS_MAX} teams");
        }
        let Embedding { vector, model, .. } = self.checked(correction.embedding)?;

        let mut logits = self.logits(&vector);
        // A new team begins with weights of zero.
        logits.entry(&team).or_insert(0.0);
        let guesses = softmax(&logits);
        let was_right = is_known && guesses[0].team == team;
        let mut steps = Vec::new();
        for guess in guesses {
            let wanted = if guess.team == team { 1.0 } else { 0.0 };
            let size = LEARNING_RATE * (wanted - guess.probability);
            steps.push(Step { team: guess.team, size });
        }
        ctx.emit(Learnt { team, was_right, model, vector, steps });
        ctx.reply_with(|inbox| inbox.score)
    }
}

impl Inbox {
    fn checked(&self, embedding: Option<Embedding>) -> Result<Embedding, Rejection> {
        let embedding = embedding.unwrap_or_default();
        // One NaN would spoil the weights for good.
        if embedding.vector.is_empty() || !embedding.vector.iter().all(|value| value.is_finite()) {
            reject!(InvalidArgument, "embedding.vector must have finite numbers");
        }
        if let Some(weights) = self.weights.values().next()
            && (embedding.model != self.model || embedding.vector.len() != weights.len())
        {
            reject!(
                FailedPrecondition,
                "this inbox has learnt from vectors of the model {}; deploy that model again, or train a new inbox",
                self.model
            );
        }
        Ok(embedding)
    }

    fn logits(&self, vector: &[f32]) -> BTreeMap<&str, f32> {
        let mut logits = BTreeMap::new();
        for (team, weights) in &self.weights {
            let logit = weights.iter().zip(vector).map(|(weight, value)| weight * value).sum();
            logits.insert(team.as_str(), logit);
        }
        logits
    }
}

/// Turns logits into probabilities, with the likeliest team first.
fn softmax(logits: &BTreeMap<&str, f32>) -> Vec<Guess> {
    let highest = logits.values().copied().fold(OTHER_TEAM_LOGIT, f32::max);
    let odds = |logit: &f32| (logit - highest).exp();
    let total = odds(&OTHER_TEAM_LOGIT) + logits.values().map(odds).sum::<f32>();
    let mut guesses = Vec::new();
    for (&team, logit) in logits {
        guesses.push(Guess { team: team.into(), probability: odds(logit) / total });
    }
    guesses.sort_by(|left, right| right.probability.total_cmp(&left.probability));
    guesses
}

impl EventSourced for Inbox {
    type Event = Event;
    type Snapshot = Classifier;

    fn apply(&mut self, Event::Learnt(learnt): Event) {
        for step in learnt.steps {
            let weights = self.weights.entry(step.team).or_default();
            weights.resize(learnt.vector.len(), 0.0);
            for (weight, value) in weights.iter_mut().zip(&learnt.vector) {
                *weight += step.size * value;
            }
        }
        self.model = learnt.model;
        self.score.tickets += 1;
        self.score.right += u64::from(learnt.was_right);
    }

    fn snapshot(&self) -> Option<Classifier> {
        let teams = self.weights.clone().into_iter().map(|(name, weights)| Team { name, weights });
        let Score { tickets, right } = self.score;
        Some(Classifier { model: self.model.clone(), teams: teams.collect(), tickets, right })
    }

    fn restore(&mut self, classifier: Classifier) -> Result<(), String> {
        let Classifier { model, teams, tickets, right } = classifier;
        self.model = model;
        self.weights = teams.into_iter().map(|team| (team.name, team.weights)).collect();
        self.score = Score { tickets, right };
        Ok(())
    }
}
