//! Answers that are read while they arrive.

use std::time::Duration;

use http::{HeaderMap, Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;

use crate::client::Client;
use stead_common::testing::PATIENCE;

/// The lines of an answer.
pub struct StreamedLines {
    pub status: StatusCode,
    pub headers: HeaderMap,
    body: Incoming,
    text: String,
}

impl Client {
    /// Asks for an answer that streams, with further headers.
    pub async fn lines(&self, path: &str, headers: &[(&str, &str)]) -> StreamedLines {
        let lines = tokio::time::timeout(PATIENCE, self.try_lines(path, headers)).await;
        lines.expect("a head in time").expect("an answer")
    }

    /// The same for a host that may be gone.
    pub async fn try_lines(
        &self,
        path: &str,
        headers: &[(&str, &str)],
    ) -> anyhow::Result<StreamedLines> {
        let mut request = Request::get(format!("{}{path}", self.base()));
        for (name, value) in headers {
            request = request.header(*name, value.as_bytes());
        }
        let request = request.body(Full::default()).expect("a request");
        let (head, body) = self.open(request).await.map_err(anyhow::Error::msg)?.into_parts();
        Ok(StreamedLines { status: head.status, headers: head.headers, body, text: String::new() })
    }
}

impl StreamedLines {
    /// The next line; none at the end.
    pub async fn next(&mut self) -> Option<String> {
        tokio::time::timeout(PATIENCE, self.read()).await.expect("a line in time")
    }

    /// Whether there is no further line for a while.
    pub async fn is_silent(&mut self, time: Duration) -> bool {
        tokio::time::timeout(time, self.read()).await.is_err()
    }

    /// The next line, however long it takes.
    pub async fn read(&mut self) -> Option<String> {
        loop {
            if let Some((line, rest)) = self.text.split_once('\n') {
                let (line, rest) = (line.to_owned(), rest.to_owned());
                self.text = rest;
                return Some(line);
            }
            let frame = self.body.frame().await?.ok()?;
            if let Ok(data) = frame.into_data() {
                self.text.push_str(std::str::from_utf8(&data).expect("text"));
            }
        }
    }
}
