//! A plain product of matrices, which the benchmark compares with native code.

mod api {
    stead_sdk::include_proto!("matrices");
}

mod product;

use api::{Checksum, Matrices, Size};
use stead_sdk::{Action, Context, Outcome};

#[derive(Default)]
pub struct Multiplier;

impl Action for Multiplier {}

impl Matrices for Multiplier {
    fn multiply(&self, ctx: &mut Context<Self>, size: Size) -> Outcome<Self, Checksum> {
        ctx.reply(Checksum { value: product::checksum(size.rows as usize) })
    }
}

stead_sdk::export!(action Multiplier: Matrices);
