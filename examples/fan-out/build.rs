fn main() -> Result<(), stead_build::Error> {
    stead_build::compile(&["fan/fan.proto"], &["proto"])
}
