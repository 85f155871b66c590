//! A room that knows which users are present, as a replicated entity. The nodes keep rooms only in memory:
//! after a restart of all nodes, the next beats fill the rooms again.

// The generated code finds `google.api` by the path of its own package.
mod com {
    pub mod example {
        pub mod presence {
            stead_sdk::include_proto!("com.example.presence");
        }
    }
}
#[allow(dead_code)]
mod google {
    pub mod api {
        stead_sdk::include_proto!("google.api");
    }
}

use com::example::presence::{Beat, GetPresent, Leave, Page, Present, Rooms, Seen, User};
use google::api::HttpBody;
use stead_sdk::replicated::{Map, Register};
use stead_sdk::{Action, Context, Outcome, Replicated, reject};

const GONE_AFTER_MS: u64 = 30_000;

#[derive(Replicated)]
pub struct Room {
    users: Map<String, Register<Seen>>,
}

impl Room {
    fn present(&self, now_ms: u64) -> impl Iterator<Item = User> {
        self.users.iter().filter_map(move |(name, seen)| {
            let Seen { at_ms, status } = seen.get()?;
            (now_ms < at_ms + GONE_AFTER_MS).then_some(User { name, status })
        })
    }
}

impl Rooms for Room {
    fn beat(&self, ctx: &mut Context<Self>, command: Beat) -> Outcome<Self, ()> {
        if command.user.is_empty() {
            reject!(InvalidArgument, "the user needs a name");
        }
        let now_ms = ctx.now_ms();
        // A user who comes back at another node at the same time stays.
        for (name, seen) in self.users.iter() {
            if seen.get().is_none_or(|seen| seen.at_ms + GONE_AFTER_MS <= now_ms) {
                self.users.remove(name);
            }
        }
        self.users.at(command.user).set(Seen { at_ms: now_ms, status: command.status });
        ctx.reply(())
    }

    fn leave(&self, ctx: &mut Context<Self>, command: Leave) -> Outcome<Self, ()> {
        self.users.remove(command.user);
        ctx.reply(())
    }

    fn get_present(&self, ctx: &mut Context<Self>, _: GetPresent) -> Outcome<Self, Present> {
        ctx.reply(Present { users: self.present(ctx.now_ms()).collect() })
    }
}

#[derive(Default)]
pub struct Pages;

impl Action for Pages {}

impl Page for Pages {
    fn open(&self, ctx: &mut Context<Self>, _: ()) -> Outcome<Self, HttpBody> {
        let content_type = "text/html; charset=utf-8".to_owned();
        let data = include_bytes!("page.html").to_vec();
        ctx.reply(HttpBody { content_type, data, extensions: Vec::new() })
    }
}

stead_sdk::export! {
    replicated Room: Rooms, journal = "room", durability = "memory";
    action Pages: Page;
}

#[cfg(test)]
mod tests;
