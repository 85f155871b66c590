//! The functions that clients of other projects call in their interoperability tests.

mod site;
mod testing;

mod api {
    stead_sdk::include_proto!("interop.v1");
}

use std::time::Duration;

use api::{Entry, Keeper, Mirror, MirrorClient, Seen, Wish};
use site::Site;
use stead_sdk::{Action, Code, Context, Outcome, Rejection, Requests, Responses, Value};

#[derive(Default)]
struct Glass;

impl Action for Glass {}

fn fulfil<E: 'static>(ctx: &mut Context<E>, wish: &Wish) -> Result<Seen, Rejection> {
    for Entry { name, value } in &wish.headers {
        ctx.header(name, value)?;
    }
    for Entry { name, value } in &wish.trailers {
        ctx.trailer(name, value)?;
    }
    if let Some(failure) = &wish.failure {
        return Err(Rejection::new(Code::from_number(failure.code), &failure.message));
    }
    let entry = |(name, value): (&str, &str)| Entry { name: name.into(), value: value.into() };
    Ok(Seen {
        metadata: ctx.metadata().iter().map(entry).collect(),
        timeout_ms: ctx.timeout().map(|timeout| timeout.as_millis() as u64),
        requests: 1,
    })
}

impl Mirror for Glass {
    fn look(&self, ctx: &mut Context<Self>, wish: Wish) -> Outcome<Self, Seen> {
        ctx.sleep(Duration::from_millis(wish.sleep_ms))?;
        let seen = fulfil(ctx, &wish)?;
        ctx.reply(seen)
    }

    fn list(
        &self,
        ctx: &mut Context<Self>,
        wish: Wish,
        seen: Responses<Seen>,
    ) -> Result<(), Rejection> {
        // The answers come before the failure.
        let metadata = fulfil(ctx, &Wish { failure: None, ..wish.clone() })?;
        for _ in 0..wish.answers {
            ctx.sleep(Duration::from_millis(wish.sleep_ms))?;
            seen.send(metadata.clone())?;
        }
        fulfil(ctx, &Wish { failure: wish.failure, ..Wish::default() }).map(drop)
    }

    fn gather(&self, ctx: &mut Context<Self>, wishes: Requests<Wish>) -> Outcome<Self, Seen> {
        let (mut newest, mut requests) = (Wish::default(), 0);
        while let Some(wish) = wishes.next()? {
            ctx.sleep(Duration::from_millis(wish.sleep_ms))?;
            (newest, requests) = (wish, requests + 1);
        }
        let seen = fulfil(ctx, &newest)?;
        ctx.reply(Seen { requests, ..seen })
    }

    fn talk(
        &self,
        ctx: &mut Context<Self>,
        wishes: Requests<Wish>,
        seen: Responses<Seen>,
    ) -> Result<(), Rejection> {
        while let Some(wish) = wishes.next()? {
            seen.send(fulfil(ctx, &wish)?)?;
        }
        Ok(())
    }
}

#[derive(Default)]
struct Shelf;

impl Value for Shelf {
    type State = Wish;
}

impl From<Wish> for Shelf {
    fn from(_: Wish) -> Self {
        Self
    }
}

impl Keeper for Shelf {
    fn look(&self, ctx: &mut Context<Self>, wish: Wish) -> Outcome<Self, Seen> {
        let seen = fulfil(ctx, &wish)?;
        ctx.update(wish);
        ctx.reply(seen)
    }

    fn pass(&self, ctx: &mut Context<Self>, wish: Wish) -> Outcome<Self, Seen> {
        ctx.header("x-passed-by", &wish.id)?;
        ctx.forward(MirrorClient::look(wish))
    }
}

stead_sdk::export! {
    action testing::Tester: testing::TestService;
    action Glass: Mirror;
    value Shelf: Keeper, journal = "interop-keeper";
    http Site, prefix = "/web";
    http Site, prefix = "/web/small", name = "Small", body_max_bytes = 10, cross_site_forms = true;
    http Site, prefix = "/web/hasty", name = "Hasty", timeout_ms = 1;
    http Site, prefix = "/web/brief", name = "Brief", timeout_ms = 1_000, user_claim = "user";
    http Site, prefix = "/web/pair", name = "Pair", concurrency = 2;
    http Site, prefix = "/web/trio", name = "Trio", concurrency = 3, timeout_ms = 4_000;
    http Site, prefix = "/web/rare", name = "Rare", rate_per_address = "1/h";
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_sdk::testing::{ActionScenario, ValueScenario};

    fn wish(name: &str) -> Wish {
        let entry = Entry { name: name.into(), value: "1".into() };
        Wish {
            id: "ada".into(),
            headers: vec![entry.clone()],
            trailers: vec![entry],
            ..Wish::default()
        }
    }

    #[test]
    fn tests_see_headers_and_trailers_of_every_kind_of_function() {
        ActionScenario::<Glass>::new()
            .with_metadata([("stead-timeout-ms", "250")])
            .when(Glass::look, Wish { sleep_ms: 60_000, ..wish("x-a") })
            .then_header("x-a", "1")
            .then_trailer("x-a", "1");
        let failure = api::Failure { code: 9, message: "no".into() };
        ValueScenario::<Shelf>::new("ada")
            .when(Shelf::look, Wish { failure: Some(failure), ..wish("x-b") })
            .then_rejected(Code::FailedPrecondition)
            .then_header("x-b", "1");
    }
}
