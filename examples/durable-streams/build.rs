fn main() -> Result<(), stead_build::Error> {
    stead_build::compile(&["streams/streams.proto"], &["proto"])
}
