//! Calls of the guest `replicated-model`.

use serde_json::{Value, json};
use stead_tests::eventually::becomes;
use stead_tests::streamed::StreamedLines;
use stead_tests::{Answer, Client, Host};

pub const MODEL: &str = "replicated-model";

/// Nodes 0, 1 and 2. If there is only one host, it is all of them. An entity is named `kind/id`.
pub struct Nodes<'a>(pub Vec<&'a Host>);

impl Nodes<'_> {
    pub fn at(&self, node: usize) -> &Client {
        &self.0[node % self.0.len()].services
    }

    /// Returns the state that the command answers.
    pub async fn run(&self, node: usize, entity: &str, steps: &str) -> String {
        state(&process(self.at(node), entity, steps).await.ok())
    }

    pub async fn all_have(&self, entity: &str, wanted: &str) {
        for node in 0..self.0.len() {
            becomes(entity, wanted.to_owned(), async || self.run(node, entity, "").await).await;
        }
    }

    /// How many forwards and effects have reached a target, as node 0 knows.
    pub async fn calls_of(&self, target: &str) -> u64 {
        let answer = self.at(0).get(&format!("/counters/{target}")).await.ok();
        state(&answer).parse().expect("a number")
    }

    pub async fn is_called(&self, target: &str, times: u64) {
        becomes(target, times, async || self.calls_of(target).await).await;
    }

    /// Begins a streamed command at node 0.
    pub async fn stream(&self, entity: &str, query: &str) -> StreamedLines {
        self.at(0).lines(&format!("/model/{entity}/stream?{query}"), &[]).await
    }

    /// Returns when all streams of node 0 have had their last turn.
    pub async fn streams_ended(&self) {
        becomes("open streams", 0.0, async || self.0[0].metric("stead_streams").await).await;
    }

    /// Returns when all nodes serve the model and know each other.
    pub async fn ready(&self) {
        for host in &self.0 {
            let look = async || host.services.get("/model/Voters/any").await.json();
            becomes("voters", json!({"state": self.0.len().to_string()}), look).await;
        }
    }
}

pub async fn process(services: &Client, entity: &str, steps: &str) -> Answer {
    services.post(&format!("/model/{entity}"), &json!({ "steps": steps })).await
}

pub async fn next(lines: &mut StreamedLines) -> String {
    state(&serde_json::from_str(&lines.next().await.expect("a message")).expect("JSON"))
}

fn state(answer: &Value) -> String {
    answer["state"].as_str().unwrap_or_else(|| panic!("no state: {answer}")).to_owned()
}
