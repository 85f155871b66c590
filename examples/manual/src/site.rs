//! An HTTP handler.

use crate::api::{FoyersClient, Remark, ShowId, ShowsClient, WalletId, WalletsClient};

use stead_sdk::web::{Handler, Request, Responded, Response, ResponseBody};
use stead_sdk::{Action, Context, reject};

#[derive(Default)]
pub struct Site;

impl Action for Site {}

impl Handler for Site {
    fn handle(&self, ctx: &mut Context<Self>, request: Request) -> Responded<Self> {
        match (request.method().as_str(), request.uri().path()) {
            ("POST", "/site/close") => {
                let Some(user) = ctx.caller().map(String::from) else {
                    reject!(Unauthenticated, "sign in first");
                };
                ctx.call_as(&user, WalletsClient::close(WalletId { customer: user.clone() }))?;
                Ok(Response::builder().status(303).header("location", "/").body("".into())?)
            }
            ("GET", "/site/seats") => Ok(Response::new(ResponseBody::stream(|ctx, body| {
                for show in ["hamlet", "lear"] {
                    let seats = ctx.call(ShowsClient::get_seats(ShowId { show: show.into() }))?;
                    body.send(format!("{show}: {}\n", seats.free))?;
                }
                Ok(())
            }))),
            ("GET", "/site/foyer") => {
                let opening = Remark { show: "hamlet".into(), ..Remark::default() };
                ctx.hand_over("guest", FoyersClient::JOIN, opening)
            }
            _ => Ok(Response::builder().status(404).body("There is no such page.".into())?),
        }
    }
}
