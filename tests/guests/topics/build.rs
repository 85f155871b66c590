fn main() -> Result<(), stead_build::Error> {
    stead_build::compile(&["topics/v1/topics.proto"], &["proto"])
}
