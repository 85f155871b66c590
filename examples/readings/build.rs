fn main() -> Result<(), stead_build::Error> {
    stead_build::compile(&["readings/readings.proto"], &["proto"])
}
