//! The body of a request for an HTTP handler, within its limits of size and time.
//!
//! The host reads a small body before the handler gets an instance, so a slow client with a form keeps none.

use std::pin::pin;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use http::Version;
use http_body::Body as _;
use http_body_util::BodyExt as _;

use crate::incoming::RequestContent;
use crate::limits::{
    BODY_READ_TIMEOUT, UPLOAD_BYTES_PER_SECOND_MIN, UPLOAD_PATIENCE, UPLOAD_STREAMED_AFTER,
    UPLOAD_WHOLE_BYTES_MAX,
};
use stead_common::Status;
use stead_common::budget::{Budget, Reservation};
use stead_common::clock::{self, Instant};
use stead_runtime::action::{Input, Messages};

pub struct RequestUpload {
    body: RequestContent,
    version: Version,
    bytes: u64,
    bytes_max: u64,
    /// How long the host may still wait for the client. Each piece earns more.
    patience: Duration,
    /// The end of a wait that has begun.
    due: Option<Instant>,
}

impl RequestUpload {
    /// Returns the beginning of the body, which `held` counts, and the rest if there is one.
    pub async fn begin(
        body: RequestContent,
        version: Version,
        bytes_max: u64,
        held: &mut Reservation<&Budget>,
    ) -> Result<(Bytes, Option<Input>), Status> {
        if body.is_end_stream() {
            return Ok((Bytes::new(), None));
        }
        let announced = body.size_hint().exact();
        let mut upload =
            Self { body, version, bytes: 0, bytes_max, patience: UPLOAD_PATIENCE, due: None };
        upload.check_size(announced.unwrap_or_default())?;
        let mut first = BytesMut::new();
        let has_ended = {
            let reading = pin!(async {
                while first.len() <= UPLOAD_WHOLE_BYTES_MAX {
                    let Some(piece) = upload.piece().await? else { return Ok(true) };
                    held.add(piece.len())?;
                    first.extend_from_slice(&piece);
                }
                Ok::<_, Status>(false)
            });
            match announced {
                Some(bytes) if bytes <= UPLOAD_WHOLE_BYTES_MAX as u64 => reading.await?,
                // The client may wait for a part of the response before it sends more.
                _ => clock::until(clock::now() + UPLOAD_STREAMED_AFTER, reading)
                    .await
                    .unwrap_or(Ok(false))?,
            }
        };
        Ok((first.freeze(), (!has_ended).then(|| Box::new(upload) as Input)))
    }

    /// None at the end. The future may be dropped.
    async fn piece(&mut self) -> Result<Option<Bytes>, Status> {
        let due = *self.due.get_or_insert(clock::now() + self.patience);
        let piece = clock::until(due, pin!(self.data())).await.ok_or_else(|| {
            let sentence = format!(
                "the request's body did not arrive in time; send at least {UPLOAD_BYTES_PER_SECOND_MIN} bytes a second"
            );
            Status::deadline_exceeded(sentence).with_http(408)
        })??;
        let bytes = piece.as_ref().map_or(0, Bytes::len) as u64;
        let earned = Duration::from_micros(bytes * 1_000_000 / UPLOAD_BYTES_PER_SECOND_MIN);
        self.patience =
            (due.saturating_duration_since(clock::now()) + earned).min(BODY_READ_TIMEOUT);
        (self.due, self.bytes) = (None, self.bytes + bytes);
        self.check_size(self.bytes)?;
        Ok(piece)
    }

    async fn data(&mut self) -> Result<Option<Bytes>, Status> {
        let broken = || Status::invalid_argument("the request's body broke off, or is malformed");
        while let Some(frame) = self.body.frame().await {
            let data = frame.map_err(|_| broken())?.into_data().unwrap_or_default();
            if !data.is_empty() {
                return Ok(Some(data));
            }
        }
        // Hyper reports a stream that was reset with NO_ERROR as if it had ended.
        match self.version == Version::HTTP_2 && !self.body.is_end_stream() {
            true => Err(broken()),
            false => Ok(None),
        }
    }

    fn check_size(&self, bytes: u64) -> Result<(), Status> {
        let most = self.bytes_max;
        if bytes <= most {
            return Ok(());
        }
        let sentence = format!(
            "the request's body has more than {most} bytes, which is the limit of its handler"
        );
        Err(Status::resource_exhausted(sentence).with_http(413))
    }
}

impl Messages for RequestUpload {
    fn next(&mut self) -> BoxFuture<'_, Option<Result<Bytes, Status>>> {
        Box::pin(async { self.piece().await.transpose() })
    }
}
