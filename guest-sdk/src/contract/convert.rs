//! Conversions between the SDK's types and the contract's.

use super::bindings::stead::function::{calls, http, tasks, types};
use crate::call::{Metadata, UntypedCall};
use crate::http::{HttpRequest, HttpResponse};
use crate::message::EncodedMessage;
use crate::outcome::{Answer, Due, Effect, Handled, StateChange, TimerChange};
use crate::rejection::{Code, Gone, Rejection};
use crate::task::{Finished, Yield};

impl From<types::Message> for EncodedMessage {
    fn from(message: types::Message) -> Self {
        Self { type_name: message.type_name, data: message.data }
    }
}

impl From<EncodedMessage> for types::Message {
    fn from(message: EncodedMessage) -> Self {
        Self { type_name: message.type_name, data: message.data }
    }
}

impl From<Handled> for types::Outcome {
    fn from(handled: Handled) -> Self {
        let timers = handled.timers.into_iter().chain(handled.lifetime.order());
        Self {
            answer: handled.answer.into(),
            effects: handled.effects.into_iter().map(Into::into).collect(),
            events: handled.events.into_iter().map(Into::into).collect(),
            state_change: handled.state.into(),
            timers: timers.map(Into::into).collect(),
        }
    }
}

impl From<Answer<Vec<u8>>> for types::Answer {
    fn from(answer: Answer<Vec<u8>>) -> Self {
        match answer {
            Answer::Reply(response) => Self::Reply(response),
            Answer::Forward(call) => Self::Forward(call.into()),
            Answer::None => Self::None,
        }
    }
}

fn entries(metadata: &Metadata) -> Vec<types::MetadataEntry> {
    let entry = |(name, value): (&str, &str)| types::MetadataEntry {
        name: name.to_owned(),
        value: value.to_owned(),
    };
    metadata.iter().map(entry).collect()
}

impl From<UntypedCall> for types::Call {
    fn from(call: UntypedCall) -> Self {
        Self {
            metadata: entries(&call.metadata),
            service: call.service.into_owned(),
            method: call.method.into_owned(),
            payload: call.payload,
        }
    }
}

impl From<Effect> for types::Effect {
    fn from(effect: Effect) -> Self {
        Self { call: effect.call.into(), synchronous: effect.synchronous }
    }
}

impl From<StateChange> for types::StateChange {
    fn from(change: StateChange) -> Self {
        match change {
            StateChange::None => Self::None,
            StateChange::Update(state) => Self::Update(state.into()),
            StateChange::Delete => Self::Delete,
        }
    }
}

impl From<TimerChange> for types::TimerChange {
    fn from(change: TimerChange) -> Self {
        let timer = change.timer.map(|timer| types::Timer {
            due: match timer.due {
                Due::AfterMs(ms) => types::Due::AfterMs(ms),
                Due::AtMs(ms) => types::Due::AtMs(ms),
            },
            every_ms: timer.every_ms,
            method: timer.method.into_owned(),
            payload: timer.payload,
        });
        Self { name: change.name, timer }
    }
}

impl From<Rejection> for types::Rejection {
    fn from(rejection: Rejection) -> Self {
        Self {
            code: rejection.code as u32,
            message: rejection.message,
            details: rejection.details.into_iter().map(Into::into).collect(),
        }
    }
}

impl From<types::Rejection> for Rejection {
    fn from(rejection: types::Rejection) -> Self {
        Self {
            code: Code::from_number(rejection.code),
            message: rejection.message,
            details: rejection.details.into_iter().map(Into::into).collect(),
        }
    }
}

impl From<calls::Gone> for Gone {
    fn from(gone: calls::Gone) -> Self {
        match gone {
            calls::Gone::Cancelled => Self::Cancelled,
            calls::Gone::DeadlineExceeded => Self::DeadlineExceeded,
        }
    }
}

impl From<HttpRequest> for http::Request {
    fn from(request: HttpRequest) -> Self {
        // For the host, which does not send it on.
        let request = request.header("stead-decompress", "1");
        Self {
            headers: entries(&request.headers),
            method: request.method,
            url: request.url,
            body: request.body,
            timeout_ms: request
                .timeout
                .map(|timeout| timeout.as_millis().try_into().unwrap_or(u32::MAX)),
        }
    }
}

impl From<http::Response> for HttpResponse {
    fn from(response: http::Response) -> Self {
        let headers = response.headers.into_iter().map(|entry| (entry.name, entry.value));
        Self {
            status: response.status,
            headers: Metadata::new(headers.collect()),
            body: response.body,
        }
    }
}

impl From<tasks::Finished> for Finished {
    fn from(finished: tasks::Finished) -> Self {
        use tasks::Finished as F;
        Ok(match finished {
            F::Called(reply) => Yield::Bytes(reply?),
            F::Slept(done) | F::Sent(done) => done.map(|()| Yield::Nothing).map_err(Gone::from)?,
            F::Received(message) => message.map_err(Gone::from)?.into(),
            F::Read(piece) => piece?.into(),
            F::Responded(response) => {
                let tasks::HttpResponse { status, headers, body } = response?;
                Yield::Response(http::Response { status, headers, body }.into())
            }
        })
    }
}
