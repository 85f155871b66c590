//! Receives modules, piece by piece.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt, stream};
use stead_proto::admin::v1 as api;
use stead_proto::admin::v1::upload_module_request::Part;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::errors::from_deploy;
use crate::limits;
use crate::methods;
use stead_common::{Digest, Status, clock};
use stead_registry::Registry;
use stead_registry::deploy::messages;
use stead_runtime::action::Input;
use stead_wasm::ModuleError;

type Pieces<'a> = BoxStream<'a, Result<Bytes, Status>>;

/// Cheap to clone.
#[derive(Clone)]
pub struct Uploads {
    registry: Registry,
    permits: Arc<Semaphore>,
    large_permits: Arc<Semaphore>,
}

impl Uploads {
    pub fn new(registry: Registry) -> Self {
        let permits = Arc::new(Semaphore::new(limits::UPLOADS_AT_ONCE_MAX));
        let large_permits = Arc::new(Semaphore::new(limits::LARGE_UPLOADS_AT_ONCE_MAX));
        Self { registry, permits, large_permits }
    }

    /// A module whose header is known.
    pub fn put<'a>(
        &'a self,
        header: api::UploadModuleHeader,
        pieces: Pieces<'a>,
    ) -> BoxFuture<'a, Result<api::UploadModuleResponse, Status>> {
        Box::pin(self.receive(header, pieces))
    }

    /// The messages of `UploadModule`.
    pub fn stream(
        &self,
        messages: Input,
    ) -> BoxFuture<'_, Result<api::UploadModuleResponse, Status>> {
        Box::pin(self.receive_messages(messages))
    }

    async fn receive_messages(
        &self,
        mut messages: Input,
    ) -> Result<api::UploadModuleResponse, Status> {
        let first = tokio::time::timeout(limits::BODY_READ_TIMEOUT, messages.next()).await;
        let first = first.map_err(|_| too_slow())?.map(part).transpose()?;
        let Some(Some(Part::Header(header))) = first else {
            return Err(Status::invalid_argument("the first message of an upload is its header"));
        };
        let pieces = stream::unfold(messages, |mut messages| async {
            let piece = match part(messages.next().await?) {
                Ok(Some(Part::Data(data))) => Ok(Bytes::from(data)),
                Ok(Some(Part::Header(_))) => Err(Status::invalid_argument(
                    "only the first message of an upload is a header; the others carry data",
                )),
                Ok(None) => Err(Status::invalid_argument(
                    "a message of the upload has neither header nor data",
                )),
                Err(status) => Err(status),
            };
            Some((piece, messages))
        });
        self.receive(header, pieces.boxed()).await
    }

    async fn receive(
        &self,
        header: api::UploadModuleHeader,
        pieces: Pieces<'_>,
    ) -> Result<api::UploadModuleResponse, Status> {
        let mut assembly = Assembly::new(header)?;
        let Ok(_permit) = self.permits.try_acquire() else {
            return Err(Status::resource_exhausted(format!(
                "{} uploads are going on already; try again when one is done",
                limits::UPLOADS_AT_ONCE_MAX
            )));
        };
        let mut room = Room { large_permits: &self.large_permits, large: None };
        room.take(assembly.promised.unwrap_or_default())?;
        let mut arrived = 0;
        let pieces = pieces.map(|piece| {
            arrived += piece.as_ref().map_or(0, |piece| piece.len() as u64);
            room.take(arrived).and(piece)
        });
        tokio::time::timeout(limits::UPLOAD_WALL_MAX, assembly.fill(pieces))
            .await
            .map_err(|_| too_slow())??;
        let finished = tokio::task::spawn_blocking(|| assembly.finish()).await;
        let (name, bytes) = finished.map_err(|error| Status::internal(error.to_string()))??;
        self.keep(&name, bytes).await
    }

    /// If the client disconnects, the compilation ends and makes room for others.
    async fn keep(&self, name: &str, bytes: Bytes) -> Result<api::UploadModuleResponse, Status> {
        let started = clock::now();
        let upload = self.registry.upload(name, bytes.clone()).await.map_err(from_deploy)?;
        let (record, took) = (&upload.record, started.elapsed());
        tracing::info!(module = %record.digest.short(), name = record.name, ?took, "module uploaded");
        Ok(api::UploadModuleResponse {
            digest: record.digest.to_string(),
            name: record.name.clone(),
            bytes: record.bytes,
            sdk: upload.sdk,
            has_static_files: stead_registry::static_folder::has_section(&bytes),
            entity_types: upload
                .entity_types
                .iter()
                .map(|found| api::EntityType {
                    service: found.service.to_string(),
                    kind: found.kind.name().into(),
                    journal: found.journal.to_string(),
                })
                .collect(),
            already_present: upload.already_present,
        })
    }
}

fn part(message: Result<Bytes, Status>) -> Result<Option<Part>, Status> {
    let api::UploadModuleRequest { part } = methods::request(message?)?;
    Ok(part)
}

/// The memory of one upload. Few may be large at the same time.
struct Room<'a> {
    large_permits: &'a Semaphore,
    large: Option<SemaphorePermit<'a>>,
}

impl Room<'_> {
    fn take(&mut self, bytes: u64) -> Result<(), Status> {
        if bytes > limits::MODULE_CODE_BYTES_MAX as u64 && self.large.is_none() {
            self.large = Some(self.large_permits.try_acquire().map_err(|_| {
                Status::resource_exhausted(format!(
                    "another module of more than {} MiB is being uploaded; try again when it is done",
                    limits::MODULE_CODE_BYTES_MAX / limits::MIB
                ))
            })?);
        }
        Ok(())
    }
}

/// The bytes of a module that have arrived.
struct Assembly {
    name: String,
    digest: Option<Digest>,
    promised: Option<u64>,
    bytes: BytesMut,
}

impl Assembly {
    fn new(header: api::UploadModuleHeader) -> Result<Self, Status> {
        let (name_bytes, name_max) = (header.name.len(), limits::MODULE_NAME_BYTES_MAX);
        if header.name.is_empty() {
            return Err(Status::invalid_argument(
                "name is empty; give the module one, like cart.wasm",
            ));
        }
        if name_bytes > name_max {
            return Err(Status::invalid_argument(format!(
                "name has {name_bytes} bytes; the limit is {name_max}"
            )));
        }
        let promised = Some(header.bytes).filter(|bytes| *bytes > 0);
        if let Some(bytes) = promised {
            check_size(usize::try_from(bytes).unwrap_or(usize::MAX))?;
        }
        let digest = Some(header.digest.as_str()).filter(|digest| !digest.is_empty());
        Ok(Self {
            digest: digest.map(|digest| messages::digest("digest", digest)).transpose()?,
            name: header.name,
            promised,
            bytes: BytesMut::new(),
        })
    }

    async fn fill(
        &mut self,
        mut pieces: impl Stream<Item = Result<Bytes, Status>> + Unpin,
    ) -> Result<(), Status> {
        let started = clock::now();
        loop {
            // With the bytes so far, the upload is fast enough until this time.
            let paid = self.bytes.len() as f64 / limits::UPLOAD_BYTES_PER_SECOND_MIN as f64;
            let until = started + limits::UPLOAD_SLOW_START.max(Duration::from_secs_f64(paid));
            let until = until.min(clock::now() + limits::BODY_READ_TIMEOUT);
            match tokio::time::timeout_at(until, pieces.next()).await {
                Ok(Some(piece)) => self.push(&piece?)?,
                Ok(None) => return Ok(()),
                Err(_) => return Err(too_slow()),
            }
        }
    }

    fn push(&mut self, piece: &[u8]) -> Result<(), Status> {
        check_size(self.bytes.len().saturating_add(piece.len()))?;
        self.bytes.extend_from_slice(piece);
        Ok(())
    }

    fn finish(self) -> Result<(String, Bytes), Status> {
        let bytes = self.bytes.freeze();
        if let Some(promised) = self.promised
            && promised != bytes.len() as u64
        {
            return Err(Status::invalid_argument(format!(
                "the upload is truncated or too long: {promised} bytes were announced, {} came",
                bytes.len()
            )));
        }
        if let Some(wanted) = self.digest {
            let found = Digest::of(&bytes);
            if wanted != found {
                return Err(Status::invalid_argument(format!(
                    "the upload was damaged: its digest should be {wanted} and is {found}"
                )));
            }
        }
        Ok((self.name, bytes))
    }
}

fn check_size(bytes: usize) -> Result<(), Status> {
    let max = limits::MODULE_BYTES_MAX;
    match bytes > max {
        true => Err(from_deploy(ModuleError::TooLarge { bytes, max }.into())),
        false => Ok(()),
    }
}

fn too_slow() -> Status {
    Status::deadline_exceeded("the upload was too slow and has been cancelled")
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::Code;

    fn header(name: &str) -> api::UploadModuleHeader {
        api::UploadModuleHeader { name: name.into(), ..Default::default() }
    }

    fn refused(header: api::UploadModuleHeader) -> Status {
        Assembly::new(header).err().unwrap()
    }

    #[test]
    fn a_large_upload_keeps_out_other_large_ones_and_no_small_one() {
        let large_permits = &Semaphore::new(1);
        let room = || Room { large_permits, large: None };
        let (mut first, mut second) = (room(), room());
        let small = limits::MODULE_CODE_BYTES_MAX as u64;
        first.take(small + 1).and(first.take(2 * small)).and(second.take(small)).unwrap();
        assert_eq!(second.take(small + 1).unwrap_err().code, Code::ResourceExhausted);
        drop(first);
        second.take(small + 1).unwrap();
    }

    #[tokio::test]
    async fn pieces_become_the_module() {
        let digest = Digest::of(b"module").to_string();
        let mut assembly =
            Assembly::new(api::UploadModuleHeader { digest, bytes: 6, ..header("cart.wasm") })
                .unwrap();
        let pieces = [Ok(Bytes::from_static(b"mod")), Ok(Bytes::from_static(b"ule"))];
        assembly.fill(stream::iter(pieces)).await.unwrap();
        assert_eq!(assembly.finish().unwrap(), ("cart.wasm".into(), Bytes::from_static(b"module")));
    }

    #[test]
    fn a_header_that_cannot_work_is_refused_before_any_data() {
        assert!(refused(header("")).message.starts_with("name is empty"));
        assert!(refused(header(&"n".repeat(257))).message.starts_with("name has 257 bytes"));
        let huge = limits::MODULE_BYTES_MAX as u64 + 1;
        let huge = refused(api::UploadModuleHeader { bytes: huge, ..header("cart.wasm") });
        assert_eq!((huge.code, huge.http_status()), (Code::InvalidArgument, 413));
        let digest = refused(api::UploadModuleHeader { digest: "x".into(), ..header("cart.wasm") });
        assert!(digest.message.starts_with("digest is not a SHA-256"));
    }

    #[test]
    fn more_than_the_limit_is_refused_without_keeping_it() {
        let mut assembly = Assembly::new(header("cart.wasm")).unwrap();
        assembly.push(&vec![0; limits::MODULE_BYTES_MAX]).unwrap();
        assert_eq!(assembly.push(&[0]).unwrap_err().http_status(), 413);
        assert_eq!(assembly.bytes.len(), limits::MODULE_BYTES_MAX);
    }

    #[test]
    fn a_truncated_or_damaged_upload_is_told_from_a_whole_one() {
        let whole = api::UploadModuleHeader { bytes: 9, ..header("cart.wasm") };
        let mut assembly = Assembly::new(whole).unwrap();
        assembly.push(b"module").unwrap();
        assert!(assembly.finish().unwrap_err().message.contains("9 bytes were announced, 6 came"));
        let digest = Digest::of(b"other").to_string();
        let other = api::UploadModuleHeader { digest, ..header("cart.wasm") };
        let mut assembly = Assembly::new(other).unwrap();
        assembly.push(b"module").unwrap();
        assert!(assembly.finish().unwrap_err().message.contains("damaged"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_stops_sending_is_given_up() {
        let mut assembly = Assembly::new(header("cart.wasm")).unwrap();
        let silent = stream::pending::<Result<Bytes, Status>>();
        assert_eq!(assembly.fill(silent).await.unwrap_err().code, Code::DeadlineExceeded);
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_drips_is_given_up_and_a_slow_one_is_not() {
        let fill = async |bytes: usize, pieces: usize| {
            let pieces = stream::iter(0..pieces).then(move |_| async move {
                tokio::time::sleep(Duration::from_secs(1)).await;
                Ok(Bytes::from(vec![0; bytes]))
            });
            Assembly::new(header("cart.wasm")).unwrap().fill(std::pin::pin!(pieces)).await
        };
        let enough = limits::UPLOAD_BYTES_PER_SECOND_MIN * 3 / 2;
        assert_eq!(fill(enough, 60).await, Ok(()));
        assert_eq!(fill(1_000, 60).await.unwrap_err().code, Code::DeadlineExceeded);
    }
}
