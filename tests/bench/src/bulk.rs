//! Measures `stead bulk` against the same commands with idempotency keys, and its memory at two sizes.
//!
//! It adds items to 1,000 carts on SQLite, with its default concurrency. Its time includes reading the file.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use stead_tests::rng::Rng;
use stead_tests::{Host, cart, files};

use crate::carts::{CartId, CartIds, CartLoad};
use crate::report::{Result, Unit};
use crate::{Settings, process};

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let (mut rows, carts) = (Vec::new(), settings.carts as u64);
    let load = CartLoad::add(CartIds::Among(carts)).with_key();
    let start = async || {
        let host = Host::with_guest(cart::GUEST).await;
        load.once_each(host.services.address(), carts).await.map(|_| host)
    };
    for lines in [settings.bulk_lines / 10, settings.bulk_lines] {
        let (took, peak_kib) = import(&start().await?, lines, carts).await?;
        // For as long, because receipts make a store slower as it grows.
        let mut keyed = Result::new("commands with keys, for as long", Unit::PerSecond);
        keyed.measured(load.run(start().await?.services.address(), took).await?);
        let rate = lines as f64 / took.as_secs_f64();
        let mut bulk = Result::of(&format!("{lines} lines of CSV"), Unit::PerSecond, rate);
        bulk.note = Some(bulk.compared(&keyed, "commands with keys"));
        rows.extend([
            bulk,
            keyed,
            Result::of("most memory of `stead bulk`", Unit::Kib, peak_kib as f64),
        ]);
    }
    Ok(rows)
}

/// The time of the whole command, and its most memory in KiB.
async fn import(host: &Host, lines: u64, carts: u64) -> anyhow::Result<(Duration, u64)> {
    let (path, mut random) = (host.dir().join("items.csv"), Rng::new(lines));
    let mut file = BufWriter::new(File::create(&path)?);
    writeln!(file, "user_id,product_id,name,quantity")?;
    for _ in 0..lines {
        writeln!(file, "{},kettle,Kettle,1", CartId(random.below(carts)))?;
    }
    file.flush()?;
    let mut command = tokio::process::Command::new(files::binary());
    command.args([
        "bulk",
        "ShoppingCart/AddItem",
        "--format=json",
        "--admin-url",
        host.admin.base(),
    ]);
    let (start, mut peak_kib) = (Instant::now(), 0);
    let mut running = command.arg(path).stdout(Stdio::null()).kill_on_drop(true).spawn()?;
    let pid = running.id().context("`stead bulk` has ended at once")?;
    loop {
        peak_kib = peak_kib.max(process::resident_kib(pid).unwrap_or_default());
        if let Ok(status) = tokio::time::timeout(Duration::from_millis(50), running.wait()).await {
            ensure!(status?.success(), "`stead bulk` has failed");
            return Ok((start.elapsed(), peak_kib));
        }
    }
}
