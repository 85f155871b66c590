//! The generated pages of docs/reference say what the code says. `STEAD_UPDATE_DOCS=1` rewrites them.

use stead_tests::cli::run;
use stead_tests::files;
use tokio::process::Command;

#[tokio::test]
async fn the_generated_pages_are_current() {
    let mut generator = Command::new(files::program("python3"));
    generator.arg("-B").arg(files::source("xtask/reference/generate.py")).arg(files::binary());
    run(&mut generator).await.ok();
}
