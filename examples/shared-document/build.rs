fn main() -> Result<(), stead_build::Error> {
    stead_build::compile(&["notes/notes.proto"], &["proto"])
}
