//! `stead services --proto`, and buf, which generates clients from the files.

use stead_tests::Host;
use stead_tests::cart::GUEST;

pub fn walk(dir: &std::path::Path) -> Vec<std::path::PathBuf> {
    let entries = std::fs::read_dir(dir).expect("a folder").flatten();
    let inside = |path: std::path::PathBuf| if path.is_dir() { walk(&path) } else { vec![path] };
    entries.flat_map(|entry| inside(entry.path())).collect()
}

#[tokio::test]
async fn files_of_others_stay_and_a_single_service_can_be_named() {
    let host = Host::with_guest(GUEST).await;
    host.deploy("hot-items").await;
    let dir = host.dir().join("proto");
    let folder = dir.to_string_lossy();
    let one = ["services", "ShoppingCart", "--proto", &folder];
    let files = host.stead(&one).await.ok().stdout;
    assert!(files.contains("shoppingcart.proto") && !files.contains("hotitems"), "{files}");
    let cart = files.lines().find(|file| file.ends_with("shoppingcart.proto")).expect("the cart");
    host.stead(&one).await.ok();

    std::fs::write(cart, "// mine").expect("the file can be written");
    let refused = host.stead(&one).await;
    assert_eq!(refused.code, 1, "{}", refused.stderr);
    assert!(refused.stderr.contains("--force"), "{}", refused.stderr);
    assert_eq!(std::fs::read_to_string(cart).expect("the file"), "// mine");
    host.stead(&[&one[..], &["--force"]].concat()).await.ok();
    assert!(std::fs::read_to_string(cart).expect("the file").contains("service ShoppingCart"));

    assert_eq!(host.stead(&["services", "Nobody", "--proto", &folder]).await.code, 3);
}
