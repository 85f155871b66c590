//! The service of `examples/http-bridge`, on top of `wasi:http`. That is part of WASI, so `cargo xtask guests`
//! builds this guest for wasm32-wasip2.
//!
//! For a path with `/after-computing` it becomes a long call first. For one that ends with `/with-the-sdk` it uses
//! `stead:function/http`, and for `/uploaded` it streams the body.

mod api {
    stead_sdk::include_proto!("com.example.bridge");
}

use api::{HttpBridge, HttpRequest, HttpResponse};
use stead_sdk::{Action, Context, Outcome, reject};

#[derive(Default)]
pub struct Bridge;

impl Action for Bridge {}

impl HttpBridge for Bridge {
    fn fetch(
        &self,
        ctx: &mut Context<Self>,
        mut request: HttpRequest,
    ) -> Outcome<Self, HttpResponse> {
        if request.method.is_empty() {
            request.method = "GET".to_owned();
        }
        if request.url.contains("/after-computing") {
            (0..200_000_000_u32).for_each(|step| _ = std::hint::black_box(step));
        }
        if request.url.ends_with("/with-the-sdk") {
            let answer = ctx.fetch(stead_sdk::HttpRequest::new(request.method, request.url))?;
            return ctx.reply(HttpResponse { status: answer.status.into(), ..Default::default() });
        }
        if request.url.ends_with("/uploaded") {
            return upload(ctx, request);
        }
        match outgoing::fetch(request) {
            Ok(response) => ctx.reply(response),
            Err(error) => reject!(Unavailable, "{error}"),
        }
    }
}

/// Sends the body three million times.
fn upload(ctx: &mut Context<Bridge>, request: HttpRequest) -> Outcome<Bridge, HttpResponse> {
    let mut upload = ctx.upload(stead_sdk::HttpRequest::new(request.method, request.url))?;
    let piece = request.body.repeat(100_000);
    for _ in 0..30 {
        if !upload.write(&piece)? {
            break;
        }
    }
    let mut response = upload.finish()?;
    let mut body = Vec::new();
    while let Some(piece) = response.next()? {
        body.extend(piece);
    }
    ctx.reply(HttpResponse { status: response.status.into(), body, ..Default::default() })
}

#[cfg(target_os = "wasi")]
mod outgoing;

/// Natively there is no `wasi:http`.
#[cfg(not(target_os = "wasi"))]
mod outgoing {
    use crate::api::{HttpRequest, HttpResponse};

    pub fn fetch(request: HttpRequest) -> Result<HttpResponse, String> {
        Err(format!("{} {}: there is no network here", request.method, request.url))
    }
}

#[cfg(all(target_os = "wasi", feature = "incoming"))]
mod incoming;

#[cfg(not(feature = "incoming"))]
stead_sdk::export!(action Bridge: HttpBridge, deadline_ms = 30_000);
