//! An HTTP handler. The last segment of the path says what it does.

use std::fmt::Write;
use std::hint::black_box;
use std::time::Duration;

use stead_sdk::prost::Message;
use stead_sdk::web::http::{HeaderValue, request::Parts};
use stead_sdk::web::{ClientAddress, Handler, Request, Responded, Response, ResponseBody};
use stead_sdk::{Action, Call, Claims, Context, Rejection};

use crate::api::{KeeperClient, Wish};

#[derive(Default)]
pub struct Site;

impl Action for Site {}

/// It fits every message whose first field is a text or a message.
#[derive(Message)]
#[prost(prost_path = "::stead_sdk::prost")]
struct First {
    #[prost(bytes, repeated, tag = "1")]
    values: Vec<Vec<u8>>,
}

impl Handler for Site {
    fn handle(&self, ctx: &mut Context<Self>, request: Request) -> Responded<Self> {
        let (head, mut body) = request.into_parts();
        let query = head.uri.query().unwrap_or_default().to_owned();
        let mut response = Response::builder().header("Content-Type", "text/plain");
        let body = match head.uri.path().rsplit('/').next().unwrap_or_default() {
            "status" => {
                response = response
                    .status(&*query)
                    .header("set-cookie", "a=1")
                    .header("set-cookie", "b=2");
                "told".into()
            }
            "header" => {
                // SAFETY: the SDK only copies the bytes. Other SDKs leave the check to the host.
                let value = unsafe { HeaderValue::from_maybe_shared_unchecked(body.bytes()?) };
                response = response.header(query, value);
                "told".into()
            }
            "shared" => {
                if head.method == "OPTIONS" {
                    response = response.header("access-control-allow-methods", "POST");
                }
                response = response.header("access-control-allow-origin", "https://app.example");
                "".into()
            }
            "careless" => {
                response = response.header("access-control-allow-methods", "POST");
                let work = KeeperClient::look(Wish { id: query.clone(), ..Wish::default() });
                match &*query {
                    "call" => ctx.call(work).map(|_| "".into())?,
                    "late" => ResponseBody::stream(move |ctx, _| ctx.call(work).map(drop)),
                    _ => {
                        ctx.effect(work);
                        "".into()
                    }
                }
            }
            "shared-with-all" => {
                response = response
                    .header("access-control-allow-origin", &head.headers["origin"])
                    .header("access-control-allow-credentials", "true");
                "".into()
            }
            "expand" => black_box(body.bytes()?.repeat(query.parse().expect("a number"))).into(),
            "overlong" => {
                response = response.header("content-length", query);
                ResponseBody::stream(move |_, sender| {
                    sender.send("four")?;
                    Ok(sender.send("more")?)
                })
            }
            "computing" => {
                response = response
                    .status(&*query)
                    .header("access-control-allow-origin", "*")
                    .header("access-control-allow-methods", "POST")
                    .header("x-result", "42");
                "42".into()
            }
            "belated" => {
                response = response.header("content-length", "4");
                ResponseBody::stream(move |_, sender| {
                    sender.send("four")?;
                    Ok(sender.send(body.bytes()?)?)
                })
            }
            "count" => body.bytes()?.len().to_string().into(),
            "large" => "x".repeat(query.parse().expect("a number")).into(),
            "echo" => ResponseBody::stream(move |_, sender| {
                while let Some(piece) = body.next_piece()? {
                    assert!(piece != b"crash", "as told");
                    sender.send(piece)?;
                }
                Ok(())
            }),
            "length" => {
                response = response.header("content-length", query);
                ResponseBody::stream(move |_, sender| Ok(sender.send(body.bytes()?)?))
            }
            "secret" => ctx.secret(&query)?.into(),
            "crash" => panic!("as told"),
            "effect" => {
                ctx.effect(KeeperClient::look(Wish { id: query.clone(), ..Wish::default() }));
                match &*query {
                    "panic" => panic!("as told"),
                    "time" => loop {
                        black_box(&query);
                    },
                    "memory" => black_box(vec![1_u8; 1 << 30]).into(),
                    "size" => {
                        response = response.header("large", "x".repeat(5 << 20));
                        "".into()
                    }
                    "sleep" => ctx.sleep(Duration::from_secs(3_600)).map(|()| "".into())?,
                    "stream" => ResponseBody::stream(|_, _| Ok(())),
                    _ => "".into(),
                }
            }
            "outlast" => outlast(ctx, &query).map(|()| "".into())?,
            "outlast-streaming" => ResponseBody::stream(move |ctx, _| outlast(ctx, &query)),
            "call" => call::<First>(ctx, &head, &query, body.bytes()?)?.values.concat().into(),
            "tell" => call(ctx, &head, &query, body.bytes()?).map(|()| "".into())?,
            _ => show(ctx, &head).into(),
        };
        Ok(response.body(body)?)
    }
}

fn show(ctx: &Context<Site>, head: &Parts) -> String {
    let ClientAddress(address) = head.extensions.get().expect("an address");
    let mut text = format!("{} {}\nstead-client-address: {address}\n", head.method, head.uri);
    for (name, value) in &head.headers {
        _ = writeln!(text, "{name}: {}", value.as_bytes().escape_ascii());
    }
    text + "caller: " + ctx.caller().unwrap_or("none")
}

/// Writes one entity before the client has gone, and one afterwards.
fn outlast(ctx: &mut Context<Site>, id: &str) -> Result<(), Rejection> {
    let write = |when| KeeperClient::look(Wish { id: format!("{id}-{when}"), ..Wish::default() });
    ctx.call(write("before"))?;
    let gone = ctx.signal();
    while !gone.is_finished() {
        ctx.sleep(Duration::from_millis(20))?;
    }
    ctx.call(write("after")).map(drop)
}

/// Calls `SERVICE/METHOD` with the cookies as claims. As careless code may, it makes metadata of headers.
fn call<R: Message + Default>(
    ctx: &mut Context<Site>,
    head: &Parts,
    path: &str,
    key: Vec<u8>,
) -> Result<R, Rejection> {
    let (service, method) = path.split_once('/').expect("a method");
    let mut call = Call::new(service.to_owned(), method.to_owned(), &First { values: vec![key] });
    let mut user = Claims::default();
    for (name, value) in &head.headers {
        let value = value.to_str().expect("text");
        if name == "cookie" {
            let cookies = value.split("; ").filter_map(|cookie| cookie.split_once('='));
            user = cookies.fold(user, |user, (name, value)| user.with(name, value));
        } else if let Some(name) = name.as_str().strip_prefix("pass-") {
            call = call.with_metadata(name, value);
        }
    }
    ctx.call_as(user, call)
}
