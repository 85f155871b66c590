fn main() -> Result<(), stead_build::Error> {
    stead_build::compile(&["rooms/v1/rooms.proto"], &["proto"])
}
