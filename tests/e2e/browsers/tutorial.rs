//! The tutorial of the manual, followed as it is written.

use stead_tests::files;

use crate::browsers::run_script;

#[tokio::test]
async fn a_reader_of_the_tutorial_sees_what_it_says() {
    let chromium = files::program("chromium");
    let page = files::source("docs/learn/tutorial.md");
    let [binary, page, cache] =
        [files::binary(), page, files::cache()].map(|path| path.display().to_string());
    let environment = [("STEAD_CACHE", cache.as_str())];
    run_script("tutorial", "reader", &chromium, &[&binary, &page], &environment).await;
}
