fn main() -> Result<(), stead_build::Error> {
    stead_build::compile(&["chat/chat.proto"], &["proto"])
}
