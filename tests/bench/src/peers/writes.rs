//! Writes on PostgreSQL with few and with many callers, and what each costs the database.

use anyhow::Context;
use stead_tests::postgres::Server;

use crate::peers::contestant::Contestant;
use crate::report::{Result, Unit};
use crate::{Settings, cluster, process};

pub const WRITE_LOADS: [&str; 4] = [
    "with a key, 4 callers",
    "with a key, 64 callers",
    "with a key, 256 callers",
    "new cart, 64 callers",
];
const KEYED_CALLERS: [usize; 3] = [4, 64, 256];

/// One contestant's results, in the order of [`WRITE_LOADS`].
pub struct WriteFigures {
    pub rates: [Result; WRITE_LOADS.len()],
    pub database_us: [Result; WRITE_LOADS.len()],
}

/// The contestants share the server, so each figure includes the little that the idle ones ask of it.
pub async fn measure(
    contestants: &mut [&mut Contestant],
    server: &Server,
    settings: &Settings,
) -> anyhow::Result<Vec<WriteFigures>> {
    let postmaster = cluster::postmaster(server)?;
    let time = settings.time * 2 / 3;
    let mut all = Vec::new();
    all.resize_with(contestants.len(), || WriteFigures {
        rates: WRITE_LOADS.map(|load| Result::new(load, Unit::PerSecond)),
        database_us: WRITE_LOADS.map(|load| Result::new(load, Unit::Micros)),
    });
    for round in 0..settings.rounds {
        eprintln!("  writes, round {} of {}", round + 1, settings.rounds);
        for (contestant, figures) in contestants.iter_mut().zip(&mut all) {
            contestant.load_carts(time / 4).await?;
            for (index, load) in WRITE_LOADS.into_iter().enumerate() {
                let before = process::family_time(postmaster)?;
                let measured = match KEYED_CALLERS.get(index) {
                    Some(callers) => contestant.write_with_keys(*callers, time).await,
                    None => contestant.write_new_carts(time).await,
                };
                let measured = measured.with_context(|| format!("{}, {load}", contestant.name))?;
                let spent = process::family_time(postmaster)?.saturating_sub(before);
                figures.database_us[index].value(spent.as_micros() as f64 / measured.calls as f64);
                figures.rates[index].measured(measured);
            }
        }
    }
    Ok(all)
}
