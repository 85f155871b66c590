fn main() -> Result<(), stead_build::Error> {
    stead_build::compile(&["stamps.proto"], &["proto"])
}
