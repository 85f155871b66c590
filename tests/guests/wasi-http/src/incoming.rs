//! A handler of `wasi:http` without Stead's exports. It has many routes of the handler in the guest `interop`.

use std::fmt::Write;
use std::sync::atomic::{AtomicBool, Ordering};

use wasip2::exports::http::incoming_handler::Guest;
use wasip2::http::types::{
    ErrorCode, Fields, IncomingRequest, OutgoingBody, OutgoingResponse, ResponseOutparam, Scheme,
};
use wasip2::io::streams::StreamError;

use crate::api::HttpRequest;
use crate::outgoing::{CHUNK_BYTES, fetch};

struct Site;

wasip2::http::proxy::export!(Site);

impl Guest for Site {
    fn handle(request: IncomingRequest, out: ResponseOutparam) {
        static IS_USED: AtomicBool = AtomicBool::new(false);
        assert!(!IS_USED.swap(true, Ordering::Relaxed), "the instance is not fresh");

        let target = request.path_with_query().expect("a path");
        let (path, query) = target.split_once('?').unwrap_or((&target, ""));
        let body = request.consume().expect("a body");
        let stream = body.stream().expect("a stream");
        let pieces = std::iter::from_fn(|| match stream.blocking_read(1 << 16) {
            Err(StreamError::Closed) => None,
            read => Some(read.expect("the body arrives")),
        });
        let text = match path.rsplit('/').next().unwrap_or_default() {
            "status" => return respond(out, query.parse().expect("a status"), [b"told".into()]),
            "echo" => {
                return respond(out, 200, pieces.inspect(|it| assert!(it != b"crash", "as told")));
            }
            "error" => return ResponseOutparam::set(out, Err(ErrorCode::LoopDetected)),
            "forget" => return std::mem::forget(out),
            "crash" => panic!("as told"),
            "crash-late" => {
                respond(out, 200, [b"whole".into()]);
                panic!("after the response")
            }
            "spin" => loop {
                std::hint::spin_loop();
            },
            "count" => pieces.map(|piece| piece.len()).sum::<usize>().to_string(),
            "parse" => {
                let bytes: usize = pieces.map(|piece| piece.len()).sum();
                let began = std::time::Instant::now();
                while began.elapsed().as_millis() < 800 {}
                bytes.to_string()
            }
            "large" => "x".repeat(query.parse().expect("a number")),
            "variable" => std::env::var(query).unwrap_or_default(),
            "fetch" => {
                let request =
                    HttpRequest { method: "GET".into(), url: query.into(), ..Default::default() };
                fetch(request).map_or_else(|error| error, |response| response.status.to_string())
            }
            _ => show(&request, &target),
        };
        respond(out, 200, [text.into()]);
    }
}

fn show(request: &IncomingRequest, target: &str) -> String {
    let method = format!("{:?}", request.method()).replace("Method::", "").to_uppercase();
    let scheme = if matches!(request.scheme(), Some(Scheme::Https)) { "https" } else { "http" };
    let mut text =
        format!("{method} {scheme}://{}{target}\n", request.authority().expect("a host"));
    for (name, value) in request.headers().entries() {
        _ = writeln!(text, "{name}: {}", value.escape_ascii());
    }
    text
}

fn respond(out: ResponseOutparam, status: u16, pieces: impl IntoIterator<Item = Vec<u8>>) {
    let headers = [("Content-Type", "text/plain"), ("set-cookie", "a=1"), ("set-cookie", "b=2")];
    let headers = Fields::from_list(&headers.map(|(name, value)| (name.into(), value.into())));
    let response = OutgoingResponse::new(headers.expect("headers"));
    response.set_status_code(status).expect("a status");
    let body = response.body().expect("a body");
    ResponseOutparam::set(out, Ok(response));
    let stream = body.write().expect("a stream");
    for piece in pieces {
        for chunk in piece.chunks(CHUNK_BYTES) {
            stream.blocking_write_and_flush(chunk).expect("the client reads");
        }
    }
    drop(stream);
    OutgoingBody::finish(body, None).expect("the body ends");
}
