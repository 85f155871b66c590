use std::io::BufRead;
use std::time::UNIX_EPOCH;

use super::*;
use crate::testing::ActionScenario;
use crate::{Action, Context, Outcome};

#[derive(Default)]
struct Acting;

impl Action for Acting {}

type Handler = fn(&Acting, &mut Context<Acting>, ()) -> Outcome<Acting, String>;

/// A URL is the seconds that its response takes, or `fail`.
fn replies(handler: Handler, reply: &str) {
    ActionScenario::<Acting>::new()
        .fetching(|request| match &*request.url {
            "fail" => Err(Rejection::new(Code::Unavailable, "down")),
            url => Ok(HttpResponse::new(200, format!("{url}\nend"))),
        })
        .with_fetch_delay(|request| Duration::from_secs(request.url.parse().unwrap_or(1)))
        .in_pieces_of(3)
        .when(handler, ())
        .then_reply(reply.to_owned());
}

fn start(ctx: &mut Context<Acting>, url: &str) -> Task<char> {
    ctx.start_fetch(url).map(|response| response.body[0].into())
}

fn reply(ctx: &mut Context<Acting>, found: impl std::fmt::Debug) -> Outcome<Acting, String> {
    let seconds = ctx.now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    ctx.reply(format!("{found:?} after {seconds}"))
}

#[test]
fn all_takes_as_long_as_the_slowest_and_keeps_the_order() {
    let handler: Handler = |_, ctx, ()| {
        let found = Task::all(["5", "2", "3"].map(|url| start(ctx, url)))?;
        reply(ctx, found)
    };
    replies(handler, "['5', '2', '3'] after 5");
}

#[test]
fn an_upload_arrives_whole_or_fails_with_a_wrong_length() {
    let handler: Handler = |_, ctx, ()| {
        let mut found = Vec::new();
        for length in ["3", "4"] {
            let mut upload =
                ctx.upload(crate::HttpRequest::post("url", "a").header("content-length", length))?;
            assert!(upload.write(b"bc")?);
            let echo = upload.finish().map(|echo| std::io::read_to_string(echo).unwrap());
            found.push(echo.map_err(|rejection| rejection.code));
        }
        reply(ctx, found)
    };
    ActionScenario::<Acting>::new()
        .fetching(|request| Ok(HttpResponse::new(200, request.body.clone())))
        .when(handler, ())
        .then_reply(r#"[Ok("abc"), Err(InvalidArgument)] after 0"#.to_owned());
}

#[test]
fn all_ends_with_the_first_failure() {
    let handler: Handler = |_, ctx, ()| {
        let found = Task::all(["5", "fail"].map(|url| start(ctx, url)));
        reply(ctx, found.map_err(|rejection| rejection.code))
    };
    replies(handler, "Err(Unavailable) after 1");
}

#[test]
fn the_first_to_end_wins_even_if_all_have_ended() {
    let handler: Handler = |_, ctx, ()| {
        let mut tasks = Vec::from(["5", "2", "3"].map(|url| start(ctx, url)));
        let first = Task::next(&mut tasks).unwrap()?;
        ctx.start_sleep(Duration::from_secs(7)).wait()?;
        let second = Task::race(tasks)?;
        reply(ctx, [first, second])
    };
    replies(handler, "['2', '3'] after 9");
}

#[test]
fn within_gives_up_at_its_time() {
    let handler: Handler = |_, ctx, ()| {
        let limit = Duration::from_secs(4);
        let found = [start(ctx, "9").within(limit)?, start(ctx, "2").within(limit)?];
        reply(ctx, found)
    };
    replies(handler, "[None, Some('2')] after 6");
}

#[test]
fn a_body_is_read_in_pieces_or_in_lines() {
    let handler: Handler = |_, ctx, ()| {
        let mut body = ctx.open("0")?;
        let pieces = [body.next()?, body.next()?, body.next()?, body.next()?];
        assert_eq!(pieces, [Some(b"0\ne".to_vec()), Some(b"nd".to_vec()), None, None]);
        let lines: Vec<_> = ctx.open("1")?.lines().map(Result::unwrap).collect();
        reply(ctx, lines)
    };
    replies(handler, r#"["1", "end"] after 1"#);
}
