fn main() -> Result<(), stead_build::Error> {
    stead_build::compile(&["endings/v1/endings.proto"], &["proto"])
}
