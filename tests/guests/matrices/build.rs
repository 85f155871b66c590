fn main() -> Result<(), stead_build::Error> {
    stead_build::compile(&["matrices.proto"], &["proto"])
}
