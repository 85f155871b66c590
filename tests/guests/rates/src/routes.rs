//! Methods with `(stead.http)`, and with rates for each client.

use stead_sdk::{Action, Context, Outcome, Value, reject};

use crate::google::api::HttpBody;
use crate::google::rpc::HttpResponse;
use crate::rates::v1::{Article, Articles, Author, Link, Pages, Seen, UpdateArticle};

impl Value for Article {
    type State = Self;
}

impl Articles for Article {
    fn create(&self, ctx: &mut Context<Self>, article: Article) -> Outcome<Self, Article> {
        if ctx.exists() {
            reject!(AlreadyExists, "the slug is taken");
        }
        ctx.update(article.clone());
        ctx.reply(article)
    }

    fn remove(&self, ctx: &mut Context<Self>, _: Article) -> Outcome<Self, ()> {
        ctx.delete();
        ctx.reply(())
    }

    fn get(&self, ctx: &mut Context<Self>, _: Article) -> Outcome<Self, Article> {
        ctx.reply(self.clone())
    }
}

#[derive(Default)]
pub struct Site;

impl Action for Site {}

impl Pages for Site {
    fn follow(&self, ctx: &mut Context<Self>, link: Link) -> Outcome<Self, Link> {
        ctx.reply(link)
    }

    fn page(&self, ctx: &mut Context<Self>, article: Article) -> Outcome<Self, HttpBody> {
        if !article.slug.is_empty() {
            ctx.header("ETag", &format!("{:?}", article.slug))?;
        }
        let data = format!("<p>{}</p>", article.body_text).repeat(1_000).into();
        ctx.reply(HttpBody { content_type: "text/html".into(), data, ..HttpBody::default() })
    }

    fn echo(&self, ctx: &mut Context<Self>, response: HttpResponse) -> Outcome<Self, HttpResponse> {
        ctx.reply(response)
    }

    fn update(&self, ctx: &mut Context<Self>, update: UpdateArticle) -> Outcome<Self, Seen> {
        ctx.reply(Seen { items: update.update_mask.unwrap_or_default().paths })
    }

    fn greet(&self, ctx: &mut Context<Self>, _: Author) -> Outcome<Self, Seen> {
        let names = [
            "authorization",
            "cookie",
            "accept-language",
            "host",
            "stead-client-address",
            "stead-claim-sub",
        ];
        let items =
            names.iter().filter_map(|name| ctx.metadata().get(name)).map(Into::into).collect();
        ctx.reply(Seen { items })
    }

    fn log_in(&self, ctx: &mut Context<Self>, author: Author) -> Outcome<Self, Seen> {
        self.greet(ctx, author)
    }

    fn manage(&self, ctx: &mut Context<Self>, author: Author) -> Outcome<Self, Seen> {
        self.greet(ctx, author)
    }
}
