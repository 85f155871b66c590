//! The workflows. Their steps have no attempt to spare, so an act that costs one fails them.

use std::time::{Duration, UNIX_EPOCH};

use stead_sdk::{Call, Ctx, Rejection, Workflow, reject};

use crate::HOUR;
use crate::api::{Children, Flows, Listeners, Piece, Tally};
use crate::api::{ChildrenClient, SinksClient, SourcesClient};

pub struct Flow;

impl Flows for Flow {}

impl Workflow for Flow {
    type Input = Piece;
    type Output = Tally;

    async fn run(ctx: Ctx, piece: Piece) -> Result<Tally, Rejection> {
        let call = piece.call_of_target();
        match piece.way.as_str() {
            "step" => {
                let retries = u32::from(piece.held_until_ms > 0);
                ctx.step("piece", call).retries(retries, HOUR).await?;
            }
            "committed step" => {
                ctx.commit();
                ctx.step("piece", call).retries(0, HOUR).await?;
            }
            "result" => {
                ctx.step("piece", piece.unheld().call_of_target()).retries(0, HOUR).await?;
                confirm(&ctx, &piece).await?;
            }
            "child" | "sleeping child" | "waiting child" => {
                let child = ChildrenClient::execute(piece.addressed("target"));
                ctx.step("piece", child).retries(0, HOUR).await?;
                confirm(&ctx, &piece).await?;
            }
            "compensation" | "second compensation" => {
                // The last compensation never succeeds, so the workflow stays open after the piece has ended.
                owe(&ctx, "last", obstacle(&piece, u64::MAX)).await?;
                owe(&ctx, "piece", call).await?;
                if piece.way == "second compensation" {
                    owe(&ctx, "obstacle", obstacle(&piece, piece.held_until_ms)).await?;
                }
                ctx.signal::<Piece>("Proceed").await;
                reject!(FailedPrecondition, "as told");
            }
            other => panic!("there is no way {other}"),
        }
        Ok(Tally::default())
    }
}

pub struct Child;

impl Children for Child {}

impl Workflow for Child {
    type Input = Piece;
    type Output = Tally;

    async fn run(ctx: Ctx, piece: Piece) -> Result<Tally, Rejection> {
        if piece.way == "sleeping child" {
            ctx.sleep(HOUR).await;
        }
        if piece.way == "waiting child" {
            ctx.signal::<Piece>("Proceed").await;
        }
        Ok(Tally::default())
    }
}

pub struct Listener;

impl Listeners for Listener {}

impl Workflow for Listener {
    type Input = Piece;
    type Output = Tally;

    async fn run(ctx: Ctx, start: Piece) -> Result<Tally, Rejection> {
        let method = if start.is_paced { "NudgePaced" } else { "Nudge" };
        loop {
            let piece = ctx.signal::<Piece>(method).await;
            if !piece.is_obstacle {
                confirm(&ctx, &piece).await?;
            }
        }
    }
}

/// Shows that the code has got a signal or a result. Code cannot reject those, so it crashes to hold them back.
async fn confirm(ctx: &Ctx, piece: &Piece) -> Result<(), Rejection> {
    let held_until = UNIX_EPOCH + Duration::from_millis(piece.held_until_ms);
    assert!(ctx.now() >= held_until, "held back: {}", piece.id);
    ctx.step("sequel", piece.call_of_sequel()).await
}

/// Takes a step that does nothing, for the sake of its compensation.
async fn owe(ctx: &Ctx, name: &str, compensation: Call<()>) -> Result<(), Rejection> {
    let call = SourcesClient::now(Piece { id: "clock".into(), ..Piece::default() });
    ctx.step(name, call).compensate(compensation).await?;
    Ok(())
}

fn obstacle(piece: &Piece, held_until_ms: u64) -> Call<()> {
    SinksClient::take(Piece { held_until_ms, is_forwarded: false, ..piece.addressed("obstacle") })
}
