fn main() -> Result<(), stead_build::Error> {
    stead_build::compile(&["tenants.proto"], &["proto"])
}
