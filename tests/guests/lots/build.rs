fn main() -> Result<(), stead_build::Error> {
    stead_build::compile(&["lots/v1/lots.proto"], &["proto"])
}
