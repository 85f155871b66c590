//! A poll as a replicated entity: every node takes votes without asking the others, and all come to the same result.

// The generated code finds `google.api` by the path of its own package.
mod com {
    pub mod example {
        pub mod votes {
            stead_sdk::include_proto!("com.example.votes");
        }
    }
}
#[allow(dead_code)]
mod google {
    pub mod api {
        stead_sdk::include_proto!("google.api");
    }
}

use com::example::votes::{Cast, Close, GetResults, Page, Polls, Results, Withdraw};
use google::api::HttpBody;
use stead_sdk::replicated::{Flag, Map, Register};
use stead_sdk::{Action, Context, Outcome, Replicated, reject};

#[derive(Replicated)]
pub struct Poll {
    /// The choice of each voter. If somebody votes at two nodes, the later vote counts.
    choices: Map<String, Register<String>>,
    closed: Flag,
}

impl Polls for Poll {
    fn cast(&self, ctx: &mut Context<Self>, command: Cast) -> Outcome<Self, ()> {
        if self.closed.is_enabled() {
            reject!(FailedPrecondition, "the poll is closed");
        }
        if command.voter.is_empty() || command.choice.is_empty() {
            reject!(InvalidArgument, "a vote needs a voter and a choice");
        }
        self.choices.at(command.voter).set(command.choice);
        ctx.reply(())
    }

    fn withdraw(&self, ctx: &mut Context<Self>, command: Withdraw) -> Outcome<Self, ()> {
        if !self.choices.remove(command.voter) {
            reject!(NotFound, "this voter has not voted");
        }
        ctx.reply(())
    }

    fn close(&self, ctx: &mut Context<Self>, _: Close) -> Outcome<Self, ()> {
        self.closed.enable();
        ctx.reply(())
    }

    fn get_results(&self, ctx: &mut Context<Self>, _: GetResults) -> Outcome<Self, Results> {
        let mut results = Results { closed: self.closed.is_enabled(), ..Results::default() };
        for (_, choice) in self.choices.iter() {
            *results.votes.entry(choice.get().unwrap_or_default()).or_default() += 1;
        }
        ctx.reply(results)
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
    replicated Poll: Polls, journal = "poll";
    action Pages: Page;
}

#[cfg(test)]
mod tests;
