use std::io::{BufRead, Write};

use super::*;
use crate::HttpRequest;
use crate::testing::ActionScenario;

const JOIN: StreamedMethod<String, String> = StreamedMethod::new("test.Rooms", "Join");

#[derive(Default)]
struct Site;

impl Action for Site {}

impl Handler for Site {
    fn handle(&self, ctx: &mut Context<Self>, request: Request) -> Responded<Self> {
        let (head, body) = request.into_parts();
        Ok(Response::new(match head.uri.path() {
            "/lines" => ResponseBody::stream(|_, sender| {
                body.lines().try_for_each(|line| Ok(write!(sender, "<{}>", line?)?))
            }),
            "/until-gone" => ResponseBody::stream(|ctx, sender| {
                let gone = ctx.signal();
                while !gone.is_finished() {
                    sender.send(".")?;
                }
                Ok(())
            }),
            "/room" => return ctx.hand_over("ada", JOIN, "lobby".into()),
            "/redirect" => {
                return Ok(Response::builder().header("location", body.text()?).body("".into())?);
            }
            _ => body.text()?.into(),
        }))
    }
}

fn site() -> ActionScenario<Site> {
    ActionScenario::new()
}

#[test]
fn bodies_are_read_and_written_across_their_pieces() {
    let lines = || HttpRequest::post("/lines", "über\n\nall");
    site().in_pieces_of(1).when_requested(lines()).then_status(200).then_text("<über><><all>");
    site().gone_after(2).when_requested(lines()).then_rejected(Code::Cancelled);
}

#[test]
fn a_body_of_several_pieces_keeps_its_length() {
    let text = "x".repeat(2 * PIECE_BYTES_MAX + 1);
    site()
        .when_requested(HttpRequest::post("/", &*text))
        .then_header("Content-Length", &text.len().to_string())
        .then_text(&text);
}

#[test]
fn the_signal_comes_when_the_client_has_gone() {
    site().gone_after(4).when_requested("/until-gone").then_text("...");
}

#[test]
fn bad_text_and_a_line_end_in_a_header_are_rejected() {
    site().when_requested(HttpRequest::post("/", [0xff])).then_rejected(Code::InvalidArgument);
    site()
        .when_requested(HttpRequest::post("/redirect", "/\r\na: b"))
        .then_rejected(Code::Internal);
}

#[test]
fn limits_and_needs_become_the_json_of_their_options() {
    let handler = HandlerType::new::<Site>("Site", "/").rate("5/s").concurrency(2).rate("9/min");
    let declared = crate::EntityType::from(handler.needs_secret("KEY").needs_other_origins(true));
    let settings: Vec<_> = declared.settings.iter().map(|(name, json)| (*name, &**json)).collect();
    assert_eq!(
        settings[1..],
        [
            ("limit", r#"{"rate":["5/s","9/min"],"concurrency":2}"#),
            ("needs", r#"{"secrets":["KEY"],"otherOrigins":true}"#),
        ]
    );
}

#[test]
fn a_hand_over_names_its_user_and_request() {
    site().when_requested("/room").then_called_as("ada").then_handed_over(JOIN, "lobby".into());
}
