//! Embeds texts with the pretrained model that `prepare.py` has put into the folder `model`.
//!
//! It is a module of its own, because only a module without entities may declare `compute = true`.

mod api {
    stead_sdk::include_proto!("com.example.embedder");
}

mod model;
mod tokens;

use api::{Embedder, Embedding, Text};
use stead_sdk::{Action, Context, Outcome, reject};

/// The length up to which all-MiniLM-L6-v2 is meant to be used. It also bounds the time and the memory of a call.
const TOKENS_MAX: usize = 256;
/// The tokens `[CLS]` and `[SEP]` enclose the pieces of the text.
const PIECES_MAX: usize = TOKENS_MAX - 2;
/// Bounds the time that splitting takes.
const TEXT_BYTES_MAX: usize = 16 * 1024;

#[derive(Default)]
pub struct Sentences;

impl Action for Sentences {}

impl Embedder for Sentences {
    fn embed(&self, ctx: &mut Context<Self>, request: Text) -> Outcome<Self, Embedding> {
        let Text { text, truncate } = request;
        let mut pieces = tokens::pieces(&text[..text.floor_char_boundary(TEXT_BYTES_MAX)]);
        let is_too_long = pieces.len() > PIECES_MAX || text.len() > TEXT_BYTES_MAX;
        if is_too_long && !truncate {
            reject!(
                InvalidArgument,
                "text has more than {TOKENS_MAX} tokens or {TEXT_BYTES_MAX} bytes; shorten it, or set truncate to use its beginning"
            );
        }
        pieces.truncate(PIECES_MAX);
        if pieces.iter().all(|piece| *piece == tokens::unknown()) {
            reject!(InvalidArgument, "text has no word that the model knows");
        }
        let ids = tokens::enclosed(&pieces);
        let tokens = ids.len() as u32;
        match model::embed(ids) {
            Ok(vector) => ctx.reply(Embedding { vector, model: model::DIGEST.into(), tokens }),
            Err(error) => reject!(Internal, "the model cannot run: {error}"),
        }
    }
}

// The deadline leaves room for the longest text on a slow processor, in an instance that must first load the model.
stead_sdk::export! {
    action Sentences: Embedder, deadline_ms = 5000;
}
