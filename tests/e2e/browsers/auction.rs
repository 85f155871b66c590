//! The page of `examples/typescript/auction`, in a browser.

use serde_json::json;
use stead_tests::files;

use crate::browsers::run_script;
use crate::node::access::bearer;
use crate::node::edges::host_checking_tokens;

#[tokio::test]
async fn a_seller_and_two_bidders_see_the_lists_of_the_auction_site_change() {
    let chromium = files::program("chromium");
    let (host, _keys) = host_checking_tokens().await;
    host.deploy("auction-ts").await;
    let [sam, ada, bob] = ["<i>Sam</i>", "ada", "bob"]
        .map(|name| bearer(json!({ "sub": name })).replace("Bearer ", ""));
    run_script("auction", "page", &chromium, &[host.services.base(), &sam, &ada, &bob], &[]).await;
}
