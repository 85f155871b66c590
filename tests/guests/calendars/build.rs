fn main() -> Result<(), stead_build::Error> {
    stead_build::compile(&["calendars/v1/calendars.proto"], &["proto"])
}
