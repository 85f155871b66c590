//! `stead call`: posts JSON to a method and prints the answer. The host finds the method and checks the
//! request.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use serde_json::Value;
use stead_proto::admin::v1 as api;
use tonic::body::Body;

use crate::admin::{AdminApi, AdminConnection};
use crate::args::{CallArgs, Header};
use crate::failed::Failed;
use crate::limits;
use crate::operator_method::OperatorMethod;
use crate::output::Printer;
use crate::remote::Remote;
use stead_codec::transcode;
use stead_common::{Code, text_file};

const KEY: &str = "idempotency-key";
const STDIN: &str = "-";
const NO_METHOD: &str = "name a method, as in shop.ShoppingCart/AddItem";
const UNREAD_STREAM: &str =
    "stdout takes no more output, but the call goes on until its stream ends; Ctrl-C cancels it";
/// One byte of flags and four of length before each message of a Connect stream.
const PREFIX_BYTES: usize = 5;
const STREAM_ENDS: u8 = 2;
/// The detail of an error that is about a field of the request.
const BAD_REQUEST: &str = "google.rpc.BadRequest";

pub async fn run(args: CallArgs, out: &Printer) -> Result<(), Failed> {
    let text = request(args.json.as_deref())?;
    let messages = messages(&text, args.json.as_deref() != Some(STDIN))?;
    let headers = headers(&args)?;
    if args.as_operator {
        return as_operator(&args, text, headers, out).await;
    }
    let remote = Remote::services(&args.services, &args.port.trusted.ca).await?;
    let call = MethodCall { remote: &remote, path: path(&args.method)?, headers };

    let timeout = args.timeout.unwrap_or(limits::CALL_DEADLINE_DEFAULT);
    let sent = call.post("application/json", text.clone().into());
    let response = within(timeout, sent).await?;
    if response.status() == StatusCode::UNSUPPORTED_MEDIA_TYPE {
        // The request of this method streams, which plain JSON cannot.
        let timeout = args.timeout.unwrap_or(limits::STREAM_DEADLINE_MAX);
        let sent = call.post("application/connect+json", enveloped(&messages));
        let response = within(timeout, sent).await?;
        return call.print_stream(response, envelope, out).await;
    }
    let content_type = response.headers().get(CONTENT_TYPE).map(HeaderValue::as_bytes);
    if content_type == Some(b"application/x-ndjson") {
        return call.print_stream(response, line, out).await;
    }
    out.answer(&within(timeout, call.answer(response)).await?);
    Ok(())
}

async fn as_operator(
    args: &CallArgs,
    request_json: String,
    headers: HeaderMap,
    out: &Printer,
) -> Result<(), Failed> {
    let mut admin = AdminConnection::connect(&args.port).await?;
    let target = OperatorMethod::find(&mut admin, &args.method).await?;
    let mut request = tonic::Request::new(api::CallMethodRequest {
        service: target.service.name,
        method: target.method.name,
        request_json,
        token: String::new(),
        as_operator: true,
    });
    request
        .metadata_mut()
        .as_mut()
        .extend(headers.get(KEY).map(|key| (HeaderName::from_static(KEY), key.clone())));
    let timeout =
        args.timeout.unwrap_or(limits::CALL_DEADLINE_DEFAULT).min(limits::CALL_DEADLINE_MAX);
    // Later than ours, whose error says what to do.
    request.set_timeout(timeout + limits::CLIENT_CONNECT_TIMEOUT);
    let reply = within(timeout, admin.call(AdminApi::call_method, request)).await?.reply;
    let json =
        transcode::to_json(&target.descriptor.output(), reply.unwrap_or_default().data.into());
    out.answer(&valid(&json.map_err(|status| Failed::status(status.code, status.message))?)?);
    Ok(())
}

async fn within<T>(
    timeout: Duration,
    work: impl Future<Output = Result<T, Failed>>,
) -> Result<T, Failed> {
    tokio::time::timeout(timeout, work).await.unwrap_or_else(|_| {
        Err(Failed::status(
            Code::DeadlineExceeded,
            "no answer within the time-out; the command may have taken effect: send it again with the same --idempotency-key, or wait longer with --timeout",
        ))
    })
}

struct MethodCall<'a> {
    remote: &'a Remote,
    path: String,
    headers: HeaderMap,
}

impl MethodCall<'_> {
    async fn post(
        &self,
        content_type: &'static str,
        body: Bytes,
    ) -> Result<Response<Body>, Failed> {
        let mut request = Request::post(&self.path)
            .body(Body::new(Full::new(body)))
            .map_err(|_| Failed::usage(NO_METHOD))?;
        request.headers_mut().extend(self.headers.clone());
        request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        let response = self.remote.send(request).await?;
        match response.status() {
            StatusCode::OK => Ok(response),
            StatusCode::UNSUPPORTED_MEDIA_TYPE if content_type == "application/json" => {
                Ok(response)
            }
            status => {
                let error = self.answer(response).await.and_then(|text| json(text.as_bytes()));
                Err(refused(&error.unwrap_or_default())
                    .unwrap_or_else(|| self.remote.is_no_host(status)))
            }
        }
    }

    /// The one JSON text of a response.
    async fn answer(&self, response: Response<Body>) -> Result<String, Failed> {
        let mut text = BytesMut::new();
        let mut body = response.into_body();
        while let Some(piece) = self.piece(&mut body).await? {
            text.extend_from_slice(&piece);
            if text.len() > limits::CLIENT_ANSWER_BYTES_MAX {
                return Err(Failed::local(format!(
                    "the answer has more than {} bytes",
                    limits::CLIENT_ANSWER_BYTES_MAX
                )));
            }
        }
        valid(&text)
    }

    async fn piece(&self, body: &mut Body) -> Result<Option<Bytes>, Failed> {
        while let Some(frame) = body.frame().await {
            if let Ok(data) = frame.map_err(|status| self.remote.failed(&status))?.into_data() {
                return Ok(Some(data));
            }
        }
        Ok(None)
    }

    /// Prints each message as it comes. `next` takes one from the bytes that have arrived.
    async fn print_stream(
        &self,
        response: Response<Body>,
        next: fn(&mut BytesMut) -> Option<(u8, Bytes)>,
        out: &Printer,
    ) -> Result<(), Failed> {
        let mut unread = BytesMut::new();
        let mut has_warned = false;
        let mut body = response.into_body();
        while let Some(piece) = self.piece(&mut body).await? {
            unread.extend_from_slice(&piece);
            while let Some((flags, message)) = next(&mut unread) {
                let text = valid(&message)?;
                let message = json(&message)?;
                let error = match flags {
                    STREAM_ENDS => &message["error"],
                    _ => &message["@error"],
                };
                if let Some(failed) = refused(error) {
                    return Err(failed);
                }
                if flags != STREAM_ENDS {
                    out.answer(&text);
                }
                // Leaving could stop an action halfway, and hide its failure.
                if out.has_lost_its_reader() && !has_warned {
                    out.warn(UNREAD_STREAM);
                    has_warned = true;
                }
            }
        }
        Ok(())
    }
}

fn line(unread: &mut BytesMut) -> Option<(u8, Bytes)> {
    let end = unread.iter().position(|byte| *byte == b'\n')?;
    Some((0, unread.split_to(end + 1).freeze()))
}

fn envelope(unread: &mut BytesMut) -> Option<(u8, Bytes)> {
    let length = unread.get(1..PREFIX_BYTES)?.get_u32() as usize;
    if unread.len() < PREFIX_BYTES + length {
        return None;
    }
    let mut envelope = unread.split_to(PREFIX_BYTES + length).freeze();
    Some((envelope[0], envelope.split_off(PREFIX_BYTES)))
}

fn enveloped(messages: &[&str]) -> Bytes {
    let mut out = BytesMut::new();
    for message in messages {
        out.put_u8(0);
        out.put_u32(message.len() as u32);
        out.put_slice(message.as_bytes());
    }
    out.freeze()
}

fn json(text: &[u8]) -> Result<Value, Failed> {
    serde_json::from_slice(text)
        .map_err(|error| Failed::local(format!("the host's answer is not valid JSON: {error}")))
}

/// The text, if it is JSON.
fn valid(text: &[u8]) -> Result<String, Failed> {
    json(text)?;
    Ok(String::from_utf8_lossy(text).trim().to_owned())
}

/// `{"code": .., "message": .., "details": ..}` as the end of the command.
fn refused(error: &Value) -> Option<Failed> {
    let code = Code::from_name(error["code"].as_str()?)?;
    let message = match error["message"].as_str().unwrap_or_default() {
        "" => "the host gave no reason",
        message => message,
    };
    let details = error["details"].as_array().map(Vec::as_slice).unwrap_or_default();
    Some(match details.iter().any(|detail| detail["type"] == BAD_REQUEST) {
        true => Failed::usage(message),
        false => Failed::status(code, message),
    })
}

/// The request as typed; `-` is what stdin has.
pub fn request(typed: Option<&str>) -> Result<String, Failed> {
    let text = match typed {
        Some(STDIN) => text_file::read_from(std::io::stdin().lock(), limits::BODY_BYTES_MAX),
        // The shell may have taken it from a file.
        text => text_file::decode(text.unwrap_or_default().as_bytes()),
    };
    text.map_err(|error| Failed::usage(format!("the request on stdin cannot be read: {error}")))
}

/// The JSON texts that follow each other: one, unless the request streams.
fn messages(text: &str, is_argument: bool) -> Result<Vec<&str>, Failed> {
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<Value>();
    let (mut found, mut start) = (Vec::new(), 0);
    let hint =
        if is_argument { r#"; quote it for the shell, as in '{"userId":"ada"}'"# } else { "" };
    while let Some(value) = values.next() {
        value.map_err(|error| {
            Failed::usage(format!("the request is not valid JSON: {error}{hint}"))
        })?;
        found.push(text[start..values.byte_offset()].trim());
        start = values.byte_offset();
    }
    Ok(found)
}

fn path(typed: &str) -> Result<String, Failed> {
    match typed.trim().trim_matches('/') {
        "" => Err(Failed::usage(NO_METHOD)),
        name => Ok(format!("/{name}")),
    }
}

fn headers(args: &CallArgs) -> Result<HeaderMap, Failed> {
    let mut headers = HeaderMap::new();
    headers.insert("stead-short-names", HeaderValue::from_static("true"));
    if let Some(timeout) = args.timeout {
        headers.insert("connect-timeout-ms", HeaderValue::from(timeout.as_millis() as u64));
    }
    if let Some(key) = &args.idempotency_key {
        add_header(&mut headers, KEY, key)?;
    }
    for Header { name, value } in &args.headers {
        add_header(&mut headers, name, value)?;
    }
    Ok(headers)
}

fn add_header(headers: &mut HeaderMap, name: &str, value: &str) -> Result<(), Failed> {
    use base64::Engine as _;
    let wrong = |what: &str| Failed::usage(format!("header {name}: {what}"));
    let key = HeaderName::from_bytes(name.as_bytes())
        .map_err(|_| wrong("this is not a name of a header"))?;
    if name.ends_with("-bin") && base64::prelude::BASE64_STANDARD.decode(value).is_err() {
        return Err(wrong("the value of a -bin header must be base64"));
    }
    let value = HeaderValue::from_bytes(value.as_bytes())
        .map_err(|_| wrong("the value may only hold visible ASCII characters"))?;
    headers.append(key, value);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failed::Exit;

    #[test]
    fn headers_that_cannot_be_sent_are_named() {
        let add = |name: &str, value: &str| add_header(&mut HeaderMap::new(), name, value);
        assert_eq!(add("x-trace", "abc"), Ok(()));
        assert_eq!(add("x-trace-bin", "AAEC"), Ok(()));
        for (name, value) in [("b@d name", "x"), ("x-line", "a\nb"), ("x-bin", "%%%")] {
            let failed = add(name, value).unwrap_err();
            assert_eq!(failed.exit, Exit::Usage);
            assert!(failed.message.starts_with(&format!("header {name}: ")), "{failed}");
        }
    }

    #[test]
    fn malformed_json_says_where_and_how_to_quote() {
        let failed = messages("{userId:ada}", true).unwrap_err();
        assert_eq!(failed.exit, Exit::Usage);
        let message = failed.message;
        assert!(message.contains("line 1 column 2") && message.contains("quote it"), "{message}");
    }

    #[test]
    fn a_streamed_request_is_several_texts() {
        assert_eq!(messages("", false).unwrap(), <[&str; 0]>::default());
        assert_eq!(messages(" {\"a\": 1}\n{} ", false).unwrap(), ["{\"a\": 1}", "{}"]);
        let mut sent = BytesMut::from(&enveloped(&["{\"a\": 1}", "{}"])[..]);
        assert_eq!(envelope(&mut sent).unwrap().1, "{\"a\": 1}");
        let mut half = sent.split_to(6);
        assert_eq!(envelope(&mut half), None);
        half.unsplit(sent);
        assert_eq!(envelope(&mut half).unwrap().1, "{}");
        assert_eq!(envelope(&mut half), None);
    }

    #[test]
    fn errors_of_the_host_keep_their_code_and_faults_of_the_request_are_usage() {
        let error = serde_json::json!({ "code": "not_found", "message": "no tea" });
        assert_eq!(refused(&error), Some(Failed::status(Code::NotFound, "no tea")));
        let details = [serde_json::json!({ "type": BAD_REQUEST, "value": "" })];
        let error = serde_json::json!({
            "code": "invalid_argument", "message": "field userId must be a string", "details": details,
        });
        assert_eq!(refused(&error).unwrap().exit, Exit::Usage);
        assert_eq!(refused(&Value::Null), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_host_that_never_answers_is_given_up() {
        let silent = std::future::pending::<Result<(), Failed>>();
        let failed = within(Duration::from_secs(3), silent).await.unwrap_err();
        assert_eq!(failed.code, Some(Code::DeadlineExceeded));
        assert!(failed.message.contains("--idempotency-key"), "{failed}");
    }

    #[test]
    fn nothing_typed_is_a_usage_error() {
        assert_eq!(path("").unwrap_err().exit, Exit::Usage);
        assert_eq!(path(" / ").unwrap_err().exit, Exit::Usage);
        assert_eq!(path("/shop.Cart/Get").unwrap(), "/shop.Cart/Get");
    }
}
