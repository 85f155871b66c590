//! Connections. A foyer stores only its last remark.

use stead_sdk::{ConnectionTurn, Context, Outcome, Value};

use crate::api::{Attendee, Foyers, FoyersClient, Remark};

impl Value for Remark {
    type State = Self;
}

fn remark(text: String) -> Remark {
    Remark { text, ..Remark::default() }
}

impl Foyers for Remark {
    // sample: join
    fn join(&self, ctx: &mut Context<Self>, turn: ConnectionTurn<Remark>) -> Outcome<Self, Remark> {
        let foyer = ctx.connections(FoyersClient::JOIN);
        let id = ctx.connection_id();
        match turn {
            ConnectionTurn::Opened(_) => {
                foyer.attach(&id, &Attendee { name: ctx.caller().unwrap_or("somebody").into() });
                foyer.send(&id, &remark(format!("{} here", foyer.list().len())));
            }
            ConnectionTurn::Message(said) if said.text == "bye" => foyer.close(&id),
            ConnectionTurn::Message(said) => {
                foyer.broadcast_except(&[&id], &said);
                ctx.update(said);
            }
            ConnectionTurn::Closed => {
                let attendee: Attendee = foyer.attachment(&id)?;
                foyer.broadcast(&remark(format!("{} has left", attendee.name)));
            }
        }
        ctx.send_nothing()
    }
    // sample: end
}
