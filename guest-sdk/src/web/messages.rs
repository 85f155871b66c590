//! The messages of stead/web/v1/web.proto.

use prost::Message;

#[derive(Message)]
pub(crate) struct Header {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(bytes, tag = "2")]
    pub value: Vec<u8>,
}

#[derive(Message)]
pub(crate) struct HandlerRequest {
    #[prost(string, tag = "1")]
    pub method: String,
    #[prost(string, tag = "2")]
    pub scheme: String,
    #[prost(string, tag = "3")]
    pub authority: String,
    #[prost(string, tag = "4")]
    pub target: String,
    #[prost(message, repeated, tag = "5")]
    pub headers: Vec<Header>,
    #[prost(bytes, tag = "6")]
    pub body: Vec<u8>,
    #[prost(bool, tag = "7")]
    pub more: bool,
    #[prost(string, tag = "8")]
    pub client_address: String,
    #[prost(string, tag = "9")]
    pub version: String,
}

#[derive(Message)]
pub(crate) struct HandlerResponse {
    #[prost(uint32, tag = "1")]
    pub status: u32,
    #[prost(message, repeated, tag = "2")]
    pub headers: Vec<Header>,
    #[prost(bytes, tag = "3")]
    pub body: Vec<u8>,
    #[prost(bool, tag = "4")]
    pub more: bool,
}

#[derive(Message)]
pub(crate) struct UserCall {
    #[prost(string, tag = "1")]
    pub service: String,
    #[prost(string, tag = "2")]
    pub method: String,
    #[prost(bytes, tag = "3")]
    pub payload: Vec<u8>,
    #[prost(string, tag = "4")]
    pub claims: String,
}
