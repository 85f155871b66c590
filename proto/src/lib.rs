//! Stead's own protobuf files, generated at build time without protoc.

pub mod time;

/// A `google.protobuf.FileDescriptorSet` of everything in this crate but [`peer`] and [`web`].
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

include!(concat!(env!("OUT_DIR"), "/unary_admin_methods.rs"));

tonic::include_proto!("stead");

pub mod admin {
    pub mod v1 {
        tonic::include_proto!("stead.admin.v1");

        impl LiveRevision {
            pub const TYPE_NAME: &str = "stead.admin.v1.LiveRevision";
        }
    }
}

pub mod history {
    pub mod v1 {
        tonic::include_proto!("stead.history.v1");
    }
}

pub mod peer {
    pub mod v1 {
        tonic::include_proto!("stead.peer.v1");
    }
}

pub mod replicated {
    pub mod v1 {
        tonic::include_proto!("stead.replicated.v1");
    }
}

pub mod stream {
    pub mod v1 {
        tonic::include_proto!("stead.stream.v1");
    }
}

pub mod web {
    pub mod v1 {
        tonic::include_proto!("stead.web.v1");
    }
}

pub mod workflow {
    pub mod v1 {
        tonic::include_proto!("stead.workflow.v1");
    }
}

pub mod grpc {
    pub mod health {
        pub mod v1 {
            tonic::include_proto!("grpc.health.v1");
        }
    }

    pub mod reflection {
        pub mod v1 {
            tonic::include_proto!("grpc.reflection.v1");
        }
    }
}

pub mod google {
    pub mod api {
        tonic::include_proto!("google.api");
    }

    pub mod rpc {
        /// `google.rpc.Status`, which gRPC sends in a trailer if an error has details.
        #[derive(Clone, PartialEq, prost::Message)]
        pub struct RpcStatus {
            #[prost(int32, tag = "1")]
            pub code: i32,
            #[prost(string, tag = "2")]
            pub message: String,
            #[prost(message, repeated, tag = "3")]
            pub details: Vec<prost_types::Any>,
        }
    }
}
