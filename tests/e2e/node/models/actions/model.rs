//! The model action, called over gRPC.

use futures_util::StreamExt;
use stead_tests::Host;
use stead_tests::eventually::eventually;
use stead_tests::model::{self, BESIDE_EVERY_KIND, EVENT_SOURCED};
use stead_tests::tck::action_model_client::ActionModelClient;
use stead_tests::tck::process_step::Step;
use stead_tests::tck::{
    ActionCall, ActionCrash, ActionEffect, ActionFail, ActionForward, ActionReply, ActionRequest,
    ActionResponse, ActionSpin, ProcessGroup, ProcessStep,
};
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};

/// The entity type in which ActionTwo leaves a trace of each call.
const SEEN_IN: &str = EVENT_SOURCED.two;

pub struct Model {
    pub host: Host,
    pub client: ActionModelClient<Channel>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    Unary,
    StreamedIn,
    StreamedOut,
    Streamed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    Reply,
    None,
    Forward,
    Failure,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effects {
    None,
    One,
    Synchronous,
    Several,
}

pub fn reply(message: &str) -> Step {
    Step::Reply(ActionReply { message: message.into() })
}

pub fn fail(message: &str) -> Step {
    Step::Fail(ActionFail { message: message.into() })
}

pub fn crash() -> Step {
    Step::Crash(ActionCrash {})
}

/// A step that takes the guest some time.
pub fn spin(rounds: u64) -> Step {
    Step::Spin(ActionSpin { rounds })
}

pub fn call(id: &str, value: &str) -> Step {
    Step::Call(ActionCall { id: id.into(), value: value.into() })
}

fn effect(id: &str, synchronous: bool) -> Step {
    Step::Effect(ActionEffect { id: id.into(), synchronous })
}

/// A request of one group.
pub fn one(steps: Vec<Step>) -> ActionRequest {
    ActionRequest { groups: vec![group(steps)] }
}

pub fn group(steps: Vec<Step>) -> ProcessGroup {
    let step = |step| ProcessStep { step: Some(step) };
    ProcessGroup { steps: steps.into_iter().map(step).collect() }
}

impl Model {
    pub async fn start() -> Self {
        let host = model::Model::start(BESIDE_EVERY_KIND).await.host;
        let channel = Channel::from_shared(host.services.base().to_owned()).expect("an address");
        let client = ActionModelClient::new(channel.connect().await.expect("connects"));
        Self { host, client }
    }

    /// Returns the messages of the answer, and the error if the call failed.
    pub async fn process(
        &self,
        shape: Shape,
        mut requests: Vec<ActionRequest>,
    ) -> (Vec<String>, Option<Status>) {
        let mut client = self.client.clone();
        let single = |answer: Result<tonic::Response<ActionResponse>, Status>| match answer {
            Ok(response) => (vec![response.into_inner().message], None),
            Err(status) => (Vec::new(), Some(status)),
        };
        let streamed = match shape {
            Shape::Unary => return single(client.process_unary(requests.remove(0)).await),
            Shape::StreamedIn => {
                let requests = futures_util::stream::iter(requests);
                return single(client.process_streamed_in(requests).await);
            }
            Shape::StreamedOut => client.process_streamed_out(requests.remove(0)).await,
            Shape::Streamed => client.process_streamed(futures_util::stream::iter(requests)).await,
        };
        match streamed {
            Ok(response) => collect(response.into_inner()).await,
            Err(status) => (Vec::new(), Some(status)),
        }
    }

    /// Checks one row of the list.
    pub async fn check(&self, shape: Shape, answer: Answer, effects: Effects) {
        let waited_for = effects != Effects::One;
        let ids: &[&str] = match effects {
            Effects::None => &[],
            Effects::One | Effects::Synchronous => &["a"],
            Effects::Several => &["a", "b", "c"],
        };
        let mut steps: Vec<_> = ids.iter().map(|id| effect(id, waited_for)).collect();
        match answer {
            Answer::Reply => steps.push(reply("one")),
            Answer::None => {}
            Answer::Forward => steps.push(Step::Forward(ActionForward { id: "f".into() })),
            Answer::Failure => steps.push(fail("as told")),
        }
        let mut requests = vec![one(steps)];
        let streams_out = matches!(shape, Shape::StreamedOut | Shape::Streamed);
        if answer == Answer::Reply {
            // Another group follows. It replaces the reply if the method has only one.
            match shape {
                Shape::Unary => {}
                Shape::StreamedIn | Shape::Streamed => requests.push(one(vec![reply("two")])),
                Shape::StreamedOut => requests[0].groups.push(group(vec![reply("two")])),
            }
        }
        let (replies, status) = self.process(shape, requests).await;

        match answer {
            Answer::Failure => {
                let status = status.expect("a failure");
                assert_eq!(status.code(), Code::FailedPrecondition, "{status}");
                assert_eq!(status.message(), "as told");
                assert!(replies.is_empty(), "{replies:?}");
            }
            Answer::Reply | Answer::None | Answer::Forward => {
                assert!(status.is_none(), "{status:?}");
                let wanted: &[&str] = match (answer, shape) {
                    (Answer::Reply, Shape::Unary) => &["one"],
                    (Answer::Reply, Shape::StreamedIn) => &["two"],
                    (Answer::Reply, _) => &["one", "two"],
                    (Answer::None, _) if streams_out => &[],
                    // ActionTwo replies with an empty message, which looks like no reply.
                    (Answer::None | Answer::Forward | Answer::Failure, _) => &[""],
                };
                assert_eq!(replies, wanted);
            }
        }
        let mut seen: Vec<&str> = ids.to_vec();
        if answer == Answer::Forward {
            seen.push("f");
        }
        for id in seen {
            let events = match waited_for {
                true => self.calls_of_two(id).await,
                false => self.a_call_of_two(id).await,
            };
            assert_eq!(events, ["ActionTwo"], "{id}");
        }
    }

    /// The calls of ActionTwo with this id.
    async fn calls_of_two(&self, id: &str) -> Vec<String> {
        let events = self.host.events(SEEN_IN, id).await;
        events.iter().map(|e| e["json"]["value"].as_str().expect("a value").to_owned()).collect()
    }

    /// Waits for the first call of ActionTwo with this id.
    async fn a_call_of_two(&self, id: &str) -> Vec<String> {
        eventually(id, async || {
            let events = self.calls_of_two(id).await;
            if events.is_empty() {
                return Err("no effect has reached it".to_owned());
            }
            Ok(events)
        })
        .await
    }

    /// Waits until a metric has a value.
    pub async fn until(&self, metric: &str, is_wanted: impl Fn(f64) -> bool) -> f64 {
        eventually(metric, async || {
            let value = self.host.metric(metric).await;
            if is_wanted(value) { Ok(value) } else { Err(format!("it is {value}")) }
        })
        .await
    }
}

/// Reads a stream to its end.
pub async fn collect(mut stream: Streaming<ActionResponse>) -> (Vec<String>, Option<Status>) {
    let mut replies = Vec::new();
    while let Some(next) = stream.next().await {
        match next {
            Ok(response) => replies.push(response.message),
            Err(status) => return (replies, Some(status)),
        }
    }
    (replies, None)
}
