//! HTTP handlers under test.

use std::fmt::Debug;

use prost::Message;

use super::{ActionScenario, Then};
use crate::connection::StreamedMethod;
use crate::http::{HttpRequest, HttpResponse};
use crate::outcome::Answer;
use crate::web::messages::{HandlerRequest, HandlerResponse, Header};
use crate::web::{self, Handler};

impl<H: Handler> ActionScenario<H> {
    /// Runs an HTTP handler: `when_requested("/path")`, or with an [`HttpRequest`]. The client has the address
    /// 127.0.0.1. The reply is the response, with all of its body.
    #[track_caller]
    pub fn when_requested(self, request: impl Into<HttpRequest>) -> Then<Self, HttpResponse> {
        let request = request.into();
        let pieces = self.pieces_of(&request.body);
        let head = head(&request);
        let Then { scenario, now_ms, handled, sent, mut added, result } =
            self.run_on(pieces, |handler, ctx| {
                let last = web::serve(handler, ctx, head)?;
                ctx.reply(last)
            });
        let result = result.map(|last| {
            let response = joined(sent.into_iter().chain([last]));
            added.headers = response.headers.iter().map(|it| (it.0.into(), it.1.into())).collect();
            Answer::Reply(response)
        });
        Then { scenario, now_ms, handled, sent: Vec::new(), added, result }
    }
}

impl<H> Then<ActionScenario<H>, HttpResponse> {
    #[track_caller]
    pub fn then_status(self, status: u16) -> Self {
        assert_eq!(self.reply().status, status, "the response has another status");
        self
    }

    #[track_caller]
    pub fn then_text(self, text: &str) -> Self {
        assert_eq!(
            String::from_utf8_lossy(&self.reply().body),
            text,
            "the response has another body"
        );
        self
    }
}

impl<H: Handler> Then<ActionScenario<H>, HttpResponse> {
    /// The response is that of a [`hand_over`](crate::Context::hand_over) to this method, with this request.
    #[track_caller]
    pub fn then_handed_over<C, R>(self, method: StreamedMethod<C, R>, request: C) -> Self
    where
        C: Message + Default + PartialEq + Debug,
    {
        let ticket = self.reply().headers.get(web::TICKET).unwrap_or_default();
        let call = self.scenario.handed_over(ticket).expect("the response is no hand-over");
        assert_eq!((&*call.service, &*call.method), (method.service, method.name));
        assert_eq!(C::decode(&*call.payload).ok(), Some(request), "it has another request");
        self
    }
}

#[track_caller]
fn head(request: &HttpRequest) -> HandlerRequest {
    let uri: http::Uri = request.url.parse().expect("the request has a path or a URL");
    let authority = uri.authority().map_or("localhost", |it| it.as_str());
    let host = request.headers.get("host").is_none().then_some(("host", authority));
    let headers = request.headers.iter().chain(host);
    HandlerRequest {
        method: request.method.clone(),
        scheme: uri.scheme_str().unwrap_or("http").into(),
        authority: authority.into(),
        target: uri.path_and_query().map_or("/", |it| it.as_str()).into(),
        headers: headers.map(|it| Header { name: it.0.into(), value: it.1.into() }).collect(),
        more: !request.body.is_empty(),
        client_address: "127.0.0.1".into(),
        ..HandlerRequest::default()
    }
}

fn joined(pieces: impl Iterator<Item = Answer<HandlerResponse>>) -> HttpResponse {
    let mut response = HttpResponse::new(0, "");
    for piece in pieces {
        let Answer::Reply(piece) = piece else { continue };
        response.status = response.status.max(piece.status as u16);
        for Header { name, value } in piece.headers {
            response.headers.push(&name, &String::from_utf8_lossy(&value));
        }
        response.body.extend(piece.body);
    }
    response
}
