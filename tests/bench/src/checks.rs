//! Measures what the check of the state costs a durable command. The host checks only modules of its
//! own SDKs, so the same module under another SDK's name runs without.

use stead_tests::{cart, files};

use crate::Settings;
use crate::load::Until;
use crate::measures::{add, big, call};
use crate::report::{Result, Unit};

const CONNECTIONS: usize = 64;
/// So few that each has many snapshots within one round.
const CARTS: usize = 64;

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let settings = settings.interleaved();
    let adds: Vec<_> = (0..CARTS).map(|number| add(&format!("cart-{number}"), 1)).collect();
    let mut rows = Vec::new();
    for (language, guest) in
        [("Rust", cart::GUEST), ("TypeScript", "shopping-cart-ts"), ("Python", "shopping-cart-py")]
    {
        eprintln!("  check of the state: {language}");
        let hosts = [big().start().await, big().start().await];
        hosts[0].deploy(guest).await;
        hosts[1].deploy_file(files::renamed(guest, "stead-sdk-", "other-sdk-").path()).await;
        let row = |how| Result::new(&format!("{how} write, {language}"), Unit::PerSecond);
        let (mut checked, mut unchecked) = (row("checked"), row("unchecked").detail());
        for host in &hosts {
            call(host.services.address(), &adds, CONNECTIONS, Until::Sent).await?;
        }
        let until = Until::Elapsed(settings.time);
        for _ in 0..settings.rounds {
            for (row, host) in [&mut checked, &mut unchecked].into_iter().zip(&hosts) {
                row.measured(call(host.services.address(), &adds, CONNECTIONS, until).await?);
            }
        }
        checked.note = Some(checked.compared(&unchecked, "unchecked"));
        rows.extend([checked, unchecked]);
    }
    Ok(rows)
}
