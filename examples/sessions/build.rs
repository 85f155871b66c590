fn main() -> Result<(), stead_build::Error> {
    stead_build::compile(&["sessions/sessions.proto"], &["proto"])
}
