//! Members, and the consumer that writes to them and erases them.

use stead_sdk::{Context, EventSourced, Events, Outcome};

use crate::api::{Bonus, Club, Found, Key, Marks, Members, NewerClub, Token};
use crate::api::{MembersClient, TargetClient};
use crate::entities::put;
use crate::readers::{Reporter, tell};

#[derive(Default)]
pub struct Member;

#[derive(Events)]
pub enum MemberEvent {
    Marks(Marks),
    Bonus(Bonus),
}

impl EventSourced for Member {
    type Event = MemberEvent;
    type Snapshot = ();

    fn apply(&mut self, _: MemberEvent) {}
}

impl Members for Member {
    fn enrol(&self, ctx: &mut Context<Self>, token: Token) -> Outcome<Self, Found> {
        ctx.emit(Marks { marks: token.token, novelty: 0, at_ms: ctx.now_ms() });
        ctx.reply(Found::default())
    }

    fn reward(&self, ctx: &mut Context<Self>, token: Token) -> Outcome<Self, Found> {
        ctx.emit(Bonus { token: token.token });
        ctx.reply(Found::default())
    }

    fn erase(&self, ctx: &mut Context<Self>, _: Key) -> Outcome<Self, Found> {
        ctx.erase();
        ctx.reply(Found::default())
    }
}

/// Fails while the witness holds consumers back.
fn finish(ctx: &mut Context<Reporter>, token: &str) -> Outcome<Reporter, ()> {
    tell(ctx, "club", token)?;
    ctx.call(put(token, false).with_idempotency_key(token))?;
    ctx.reply(())
}

impl Club for Reporter {
    fn enrolled(&self, ctx: &mut Context<Self>, event: Marks) -> Outcome<Self, ()> {
        let token = event.marks;
        if token.starts_with("invitation") {
            let friend = Token { id: format!("friend-of-{token}"), ..Token::default() };
            ctx.call(MembersClient::enrol(friend).with_idempotency_key(&token))?;
            return finish(ctx, &token);
        }
        if token.starts_with("farewell") {
            ctx.call(MembersClient::erase(Key { id: token.clone() }))?;
            ctx.effect(TargetClient::fail(Token { token, ..Token::default() }));
        }
        ctx.reply(())
    }
}

impl NewerClub for Reporter {
    fn enrolled(&self, ctx: &mut Context<Self>, event: Marks) -> Outcome<Self, ()> {
        <Self as Club>::enrolled(self, ctx, event)
    }

    fn rewarded(&self, ctx: &mut Context<Self>, bonus: Bonus) -> Outcome<Self, ()> {
        finish(ctx, &bonus.token)
    }
}
