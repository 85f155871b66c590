//! HTTP requests of actions, and their answers.

use std::cell::Cell;
use std::io::{self, BufRead, Read};
use std::rc::Rc;
use std::time::Duration;

use crate::call::Metadata;
use crate::host;
use crate::rejection::{Code, Rejection};
use crate::task::Task;

/// A request for [`Context::fetch`](crate::Context::fetch). A URL alone is a GET.
///
/// ```
/// # use stead_sdk::HttpRequest;
/// HttpRequest::post("https://api.example.com/v1/charges", r#"{"amount": 500}"#)
///     .header("content-type", "application/json");
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpRequest {
    pub method: String,
    pub url: String,
    pub headers: Metadata,
    /// At most 16 MiB.
    pub body: Vec<u8>,
    /// Limits the whole exchange. In any case the host waits at most 30 s to connect, for the first
    /// byte, and between bytes.
    pub timeout: Option<Duration>,
}

impl HttpRequest {
    /// A request without a body.
    pub fn new(method: impl Into<String>, url: impl Into<String>) -> Self {
        Self {
            method: method.into(),
            url: url.into(),
            headers: Metadata::default(),
            body: Vec::new(),
            timeout: None,
        }
    }

    pub fn get(url: impl Into<String>) -> Self {
        Self::new("GET", url)
    }

    pub fn post(url: impl Into<String>, body: impl Into<Vec<u8>>) -> Self {
        Self::new("POST", url).body(body)
    }

    /// Adds a header. The host adds `host` and `content-length`, and `user-agent` if there is none.
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.push(name, value);
        self
    }

    pub fn body(mut self, body: impl Into<Vec<u8>>) -> Self {
        self.body = body.into();
        self
    }

    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }
}

impl From<&str> for HttpRequest {
    fn from(url: &str) -> Self {
        Self::get(url)
    }
}

impl From<String> for HttpRequest {
    fn from(url: String) -> Self {
        Self::get(url)
    }
}

/// The answer to an [`HttpRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpResponse {
    pub status: u16,
    /// Their names are in lower case.
    pub headers: Metadata,
    /// At most 16 MiB. It is decompressed, unless the request has the header `accept-encoding`.
    pub body: Vec<u8>,
}

impl HttpResponse {
    /// An answer for tests, without headers.
    pub fn new(status: u16, body: impl Into<Vec<u8>>) -> Self {
        Self { status, headers: Metadata::default(), body: body.into() }
    }

    /// Adds a header, for tests.
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.push(name, value);
        self
    }

    /// Whether the status is 200 to 299.
    pub fn is_ok(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// The answer itself, unless its status says that the request failed.
    ///
    /// # Errors
    ///
    /// UNAVAILABLE for every status but 200 to 299. Return it with `?`.
    pub fn ok(self) -> Result<Self, Rejection> {
        match self.is_ok() {
            true => Ok(self),
            false => {
                let text = format!("another service answered with status {}", self.status);
                Err(Rejection::new(Code::Unavailable, text))
            }
        }
    }

    /// The body as text, without a byte order mark.
    ///
    /// # Errors
    ///
    /// INTERNAL if it is not UTF-8. Return it with `?`.
    pub fn text(&self) -> Result<&str, Rejection> {
        let body = self.body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&self.body);
        std::str::from_utf8(body).map_err(|_| {
            Rejection::new(Code::Internal, "another service answered with bytes that are no text")
        })
    }
}

/// A response whose body is read while it arrives, with [`next`](Self::next) or as a [`BufRead`]. Dropping
/// it closes the connection.
pub struct HttpStream {
    pub status: u16,
    /// Their names are in lower case.
    pub headers: Metadata,
    body: OpenBody,
    has_ended: Rc<Cell<bool>>,
    /// What is left of the last piece.
    rest: io::Cursor<Vec<u8>>,
}

/// The host's number for a body.
struct OpenBody(u32);

impl Drop for OpenBody {
    fn drop(&mut self) {
        host::close(self.0);
    }
}

impl HttpStream {
    pub(crate) fn start(request: HttpRequest) -> Task<Self> {
        Self::of(host::start_open(request))
    }

    fn of(started: Result<u32, Rejection>) -> Task<Self> {
        let body = OpenBody(*started.as_ref().unwrap_or(&0));
        Task::new(started, move |head| {
            let HttpResponse { status, headers, .. } = head.response()?;
            Ok(Self {
                status,
                headers,
                body,
                has_ended: Rc::default(),
                rest: io::Cursor::default(),
            })
        })
    }

    /// Whether the status is 200 to 299.
    pub fn is_ok(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// Waits for the next piece of the body, of up to 64 KiB; none at its end.
    ///
    /// # Errors
    ///
    /// Why the body has broken off. Return it with `?`.
    #[allow(clippy::should_implement_trait)]
    pub fn next(&mut self) -> Result<Option<Vec<u8>>, Rejection> {
        let rest = std::mem::take(&mut self.rest);
        match rest.get_ref().get(rest.position() as usize..) {
            Some(rest) if !rest.is_empty() => Ok(Some(rest.to_vec())),
            _ => self.start_next().wait(),
        }
    }

    /// Starts to read the next piece from the host. It comes after what [`BufRead`] has buffered.
    pub fn start_next(&self) -> Task<Option<Vec<u8>>> {
        // The host forgets a body at its end.
        if self.has_ended.get() {
            return Task::new(host::start_sleep(0), |_| Ok(None));
        }
        let has_ended = self.has_ended.clone();
        Task::new(host::start_read(self.body.0), move |piece| {
            let piece = piece.bytes();
            has_ended.set(piece.is_none());
            Ok(piece)
        })
    }
}

impl BufRead for HttpStream {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.rest.fill_buf()?.is_empty() {
            let piece = self.next().map_err(|rejection| io::Error::other(rejection.message))?;
            self.rest = io::Cursor::new(piece.unwrap_or_default());
        }
        self.rest.fill_buf()
    }

    fn consume(&mut self, bytes: usize) {
        self.rest.consume(bytes);
    }
}

impl Read for HttpStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = self.fill_buf()?.read(buffer)?;
        self.consume(bytes);
        Ok(bytes)
    }
}

/// A request whose body is sent while it is written, from [`Context::upload`](crate::Context::upload). Dropping it
/// breaks the request off, so that the server cannot take the body for complete.
#[must_use = "dropping an upload breaks it off"]
pub struct HttpUpload {
    number: u32,
    response: Task<HttpStream>,
}

impl HttpUpload {
    const PIECE_BYTES: usize = 256 * 1_024;

    pub(crate) fn start(request: HttpRequest) -> Result<Self, Rejection> {
        let number = host::start_upload(request)?;
        Ok(Self { number, response: HttpStream::of(Ok(number)) })
    }

    /// Adds bytes to the body, and waits while the server reads too slowly. Returns false if the request takes no
    /// more, because it has failed or the server has refused it: [`finish`](Self::finish) says which.
    ///
    /// # Errors
    ///
    /// RESOURCE_EXHAUSTED if the host has no room for the bytes. The request is then broken off.
    pub fn write(&mut self, bytes: &[u8]) -> Result<bool, Rejection> {
        for piece in bytes.chunks(Self::PIECE_BYTES) {
            if !self.send(Some(piece))? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Ends the body, and waits for the head of the response.
    ///
    /// # Errors
    ///
    /// Why there is no response. Return it with `?`.
    pub fn finish(self) -> Result<HttpStream, Rejection> {
        self.send(None)?;
        self.response.wait()
    }

    fn send(&self, piece: Option<&[u8]>) -> Result<bool, Rejection> {
        match Task::new(host::start_write(self.number, piece), |_| Ok(true)).wait() {
            Err(refusal) if refusal.code == Code::FailedPrecondition => Ok(false),
            taken => taken,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_of_failure_rejects_the_call() {
        assert_eq!(HttpResponse::new(204, "").ok().map(|found| found.status), Ok(204));
        for status in [199, 302, 404, 500] {
            let rejection = HttpResponse::new(status, "").ok().unwrap_err();
            assert_eq!(rejection.code, Code::Unavailable);
            assert!(rejection.message.contains(&status.to_string()));
        }
    }

    #[test]
    fn a_body_is_text_only_if_it_is_utf_8() {
        assert_eq!(HttpResponse::new(200, "caf\u{e9}").text(), Ok("caf\u{e9}"));
        assert_eq!(HttpResponse::new(200, "\u{feff}{}").text(), Ok("{}"));
        assert!(HttpResponse::new(200, [0xff]).text().is_err());
    }
}
