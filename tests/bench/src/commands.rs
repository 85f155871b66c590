//! Measures durable commands as applications send them, each kind against the plain command, on both stores.

use anyhow::ensure;
use stead_tests::postgres::Server;
use stead_tests::{Host, cart};

use crate::carts::{CartIds, CartLoad};
use crate::report::{Result, Unit};
use crate::tokens::SignedTokens;
use crate::{Settings, cluster, queries};

/// Of the carts that are not in memory, one of so many is.
const COLD_PER_HOT: u64 = 20;

/// Each has a host and a store of its own.
struct CommandKind {
    host: Host,
    load: CartLoad,
    row: Result,
    /// The least part of the commands that must load their cart.
    activates: f64,
}

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let (mut rows, signed) = (Vec::new(), SignedTokens::new(settings.carts)?);
    for store in ["SQLite", "PostgreSQL"] {
        let server =
            (store == "PostgreSQL").then(|| cluster::server_with(&["max_connections=200"]));
        let mut kinds = kinds(server.as_ref(), &signed, settings.carts as u64).await?;
        for round in 0..settings.rounds {
            eprintln!("  {store}, round {} of {}", round + 1, settings.rounds);
            for CommandKind { host, load, row, activates } in &mut kinds {
                // The row before may have left work for the disk.
                load.run(host.services.address(), settings.time / 4).await?;
                let before = host.metric("stead_activations_total").await;
                let measured = load.run(host.services.address(), settings.time).await?;
                let loaded = host.metric("stead_activations_total").await - before;
                ensure!(
                    loaded >= *activates * measured.calls as f64,
                    "only {loaded} carts were loaded"
                );
                queries::caught_up(host).await?;
                row.measured(measured);
            }
        }
        let mut measured: Vec<_> = kinds.into_iter().map(|kind| kind.row.of_store(store)).collect();
        for at in 1..measured.len() {
            measured[at].note = Some(measured[at].compared(&measured[0], "plain"));
        }
        rows.extend(measured);
    }
    Ok(rows)
}

/// The plain command is first.
async fn kinds(
    server: Option<&Server>,
    signed: &SignedTokens,
    hot: u64,
) -> anyhow::Result<Vec<CommandKind>> {
    let plain = CartLoad::add(CartIds::Among(hot));
    let start = async |name: &str, host: Host, load: CartLoad, carts, activates| {
        host.deploy(cart::GUEST).await;
        load.once_each(host.services.address(), carts).await?;
        anyhow::Ok(CommandKind { host, load, row: Result::new(name, Unit::PerSecond), activates })
    };
    let node = async || cluster::single_node(server, |options| options).await;
    let small =
        cluster::single_node(server, |it| it.env("STEAD_HOT_ENTITIES", &hot.to_string())).await?;
    let guarded = cluster::single_node(server, |it| signed.trusted_by(it)).await?;
    let cold = CartLoad::add(CartIds::Among(COLD_PER_HOT * hot));
    let with_token = plain.clone().with_tokens(signed.tokens.clone());
    let viewed = start("with a view behind it", node().await?, plain.clone(), hot, 0.0).await?;
    viewed.host.deploy("cart-totals").await;
    Ok(vec![
        start("plain command", node().await?, plain.clone(), hot, 0.0).await?,
        start("with an idempotency key", node().await?, plain.with_key(), hot, 0.0).await?,
        start("to an entity that is not in memory", small, cold, COLD_PER_HOT * hot, 0.9).await?,
        start("to a new entity", node().await?, CartLoad::add(CartIds::New), hot, 1.0).await?,
        start("with an RS256 token", guarded, with_token, hot, 0.0).await?,
        viewed,
    ])
}
