//! The methods of the admin API.
//!
//! With tonic's generated client, its whole machinery is compiled again for each method. Here the methods without
//! streams only encode and decode their messages, and share one call that sends bytes.

use bytes::{Buf, BufMut, Bytes};
use futures_util::future::BoxFuture;
use http::uri::PathAndQuery;
use prost::Message;
use stead_proto::admin::v1 as api;
use stead_proto::admin::v1::admin_client::AdminClient;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{IntoRequest, Request, Response, Status, Streaming};

use crate::limits;

type Transport = InterceptedService<Channel, AdminToken>;

#[derive(Clone)]
pub struct AdminApi {
    transport: Transport,
}

macro_rules! unary {
    ($name:ident, $path:literal, $request:ident, $response:ident) => {
        #[allow(dead_code, reason = "the console has methods that no command calls")]
        pub async fn $name(
            &mut self,
            request: impl IntoRequest<api::$request>,
        ) -> tonic::Result<Response<api::$response>> {
            let request = request.into_request().map(|message| message.encode_to_vec());
            decoded(self.call($path, request).await?)
        }
    };
}

macro_rules! streamed {
    ($name:ident, $request:ident, $response:ident) => {
        pub async fn $name(
            &mut self,
            request: api::$request,
        ) -> tonic::Result<Response<Streaming<api::$response>>> {
            self.generated().$name(request).await
        }
    };
}

impl AdminApi {
    pub fn new(channel: Channel, token: Option<MetadataValue<Ascii>>) -> Self {
        Self { transport: InterceptedService::new(channel, AdminToken(token)) }
    }

    stead_proto::unary_admin_methods!(unary);

    streamed!(export_histories, ExportHistoriesRequest, ExportHistoriesResponse);
    streamed!(shadow_modules, ShadowModulesRequest, ShadowModulesResponse);
    streamed!(verify_modules, VerifyModulesRequest, VerifyModulesResponse);
    streamed!(watch_output, WatchOutputRequest, OutputEntry);

    /// For methods with streams.
    pub fn generated(&self) -> AdminClient<Transport> {
        let client = AdminClient::new(self.transport.clone());
        client.max_decoding_message_size(limits::CLIENT_ANSWER_BYTES_MAX)
    }

    fn call(
        &self,
        path: &'static str,
        request: Request<Vec<u8>>,
    ) -> BoxFuture<'static, tonic::Result<Response<Bytes>>> {
        let grpc = Grpc::new(self.transport.clone());
        let mut grpc = grpc.max_decoding_message_size(limits::CLIENT_ANSWER_BYTES_MAX);
        Box::pin(async move {
            if let Err(error) = grpc.ready().await {
                return Err(Status::unknown(format!("the connection is not ready: {error}")));
            }
            grpc.unary(request, PathAndQuery::from_static(path), EncodedMessages).await
        })
    }
}

fn decoded<M: Message + Default>(response: Response<Bytes>) -> tonic::Result<Response<M>> {
    let (metadata, bytes, extensions) = response.into_parts();
    let message = M::decode(bytes).map_err(|error| Status::internal(error.to_string()))?;
    Ok(Response::from_parts(metadata, message, extensions))
}

#[derive(Clone)]
pub struct AdminToken(Option<MetadataValue<Ascii>>);

impl Interceptor for AdminToken {
    fn call(&mut self, mut request: Request<()>) -> tonic::Result<Request<()>> {
        if let Some(value) = &self.0 {
            request.metadata_mut().insert("authorization", value.clone());
        }
        Ok(request)
    }
}

/// The codec that passes messages on as they are.
struct EncodedMessages;

impl Codec for EncodedMessages {
    type Encode = Vec<u8>;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for EncodedMessages {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, message: Vec<u8>, buffer: &mut EncodeBuf<'_>) -> tonic::Result<()> {
        buffer.put_slice(&message);
        Ok(())
    }
}

impl Decoder for EncodedMessages {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> tonic::Result<Option<Bytes>> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}
