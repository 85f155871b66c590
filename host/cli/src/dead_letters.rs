//! `stead dead-letters ..`: effects that ran out of tries.

use serde_json::{Value, json};
use stead_proto::admin::v1 as api;

use crate::admin::{AdminApi, AdminConnection, pages};
use crate::args::{DeadLetterArgs, DeadLettersCommand, DeadLettersListArgs};
use crate::failed::Failed;
use crate::output::{Printer, printable};
use crate::render;

pub async fn run(command: DeadLettersCommand, out: &Printer) -> Result<(), Failed> {
    match command {
        DeadLettersCommand::List(args) => list(args, out).await,
        DeadLettersCommand::Retry(args) => retry(args, out).await,
        DeadLettersCommand::Drop(args) => drop_one(args, out).await,
    }
}

async fn list(args: DeadLettersListArgs, out: &Printer) -> Result<(), Failed> {
    let mut admin = AdminConnection::connect(&args.port).await?;
    let page = async |page_size, page_token| {
        let request = api::ListDeadLettersRequest { page_size, page_token };
        let page = admin.call(AdminApi::list_dead_letters, request).await?;
        Ok((page.dead_letters, page.next_page_token))
    };
    let (letters, page_token) = pages(args.limit, args.page_token, page).await?;
    let rendered: Value = letters.iter().map(render::effect).collect();
    out.json(&json!({ "dead_letters": rendered, "next_page_token": page_token }));
    let header = ["ID", "FROM", "TO", "CREATED", "TRIES", "ERROR"];
    out.list(header, letters.iter().map(row), "no dead letters");
    if !page_token.is_empty() {
        out.say(&format!("there are more; continue with --page-token {page_token}"));
    }
    Ok(())
}

fn row(letter: &api::Effect) -> [String; 6] {
    [
        letter.id.clone(),
        printable(&format!("{}/{}", letter.journal, letter.entity_id)),
        printable(&format!("{}/{}", letter.service, letter.method)),
        render::time(letter.create_time.as_ref()).unwrap_or_default(),
        letter.tries.to_string(),
        printable(&letter.error),
    ]
}

async fn retry(args: DeadLetterArgs, out: &Printer) -> Result<(), Failed> {
    let mut admin = AdminConnection::connect(&args.port).await?;
    let request = api::RetryDeadLetterRequest { id: args.id.clone() };
    admin.call(AdminApi::retry_dead_letter, request).await?;
    out.json(&json!({ "id": args.id }));
    out.say(&format!("dead letter {} will be tried again now", args.id));
    Ok(())
}

async fn drop_one(args: DeadLetterArgs, out: &Printer) -> Result<(), Failed> {
    let mut admin = AdminConnection::connect(&args.port).await?;
    let request = api::DropDeadLetterRequest { id: args.id.clone() };
    admin.call(AdminApi::drop_dead_letter, request).await?;
    out.json(&json!({ "id": args.id }));
    out.say(&format!("dead letter {} was dropped", args.id));
    Ok(())
}
