fn main() -> Result<(), stead_build::Error> {
    stead_build::compile(
        &["router/router.proto", "router/stored.proto", "embedder/embedder.proto"],
        &["proto", "embedder/proto"],
    )
}
