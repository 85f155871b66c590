fn main() -> Result<(), stead_build::Error> {
    stead_build::compile(&["jobs/jobs.proto"], &["proto"])
}
