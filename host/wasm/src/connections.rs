//! The host's side of `stead:function/connections`. The calls are only collected: they take effect with the command.

use wasmtime::component::Linker;

use crate::bindings::stead::function::connections::Connection;
use crate::connection_calls::{
    ConnectionCalls, ConnectionView, EntityConnection, may_be_connection_id,
};
use crate::failure::{Failure, Interrupt};
use crate::limits::CLOSE_REASON_BYTES_MAX;
use crate::store::StoreData;
use stead_common::{Code, Status, text};

/// The linker accepts 0.1.x for 0.1.0.
const INTERFACE: &str = "stead:function/connections@0.1.0";

const ONLY_COMMANDS: Interrupt = Interrupt::Forbidden(
    "connections are for the commands of event-sourced and value entities; call such a command instead",
);

pub fn add_to_linker(linker: &mut Linker<StoreData>) -> wasmtime::Result<()> {
    let mut interface = linker.instance(INTERFACE)?;
    interface.func_wrap("list-open", |mut store, (): ()| {
        let (view, calls) = of_command(store.data_mut())?;
        let mut open = Vec::new();
        for id in view.ids() {
            let found = view.find(id, calls).filter(|connection| !connection.has_ended);
            open.extend(found.map(|connection| lower(id, connection)));
        }
        Ok((open,))
    })?;
    interface.func_wrap("find", |mut store, (id,): (String,)| {
        check_id(store.data_mut(), &id)?;
        let (view, calls) = of_command(store.data_mut())?;
        let found =
            view.find(&id, calls).filter(|connection| !connection.has_ended || view.is_own(&id));
        Ok((found.map(|connection| lower(&id, connection)),))
    })?;
    interface.func_wrap("send", |mut store, (id, payload): (String, Vec<u8>)| {
        check_id(store.data_mut(), &id)?;
        let (view, calls) = of_command(store.data_mut())?;
        calls.send(view, &id, payload.into());
        Ok(())
    })?;
    interface.func_wrap(
        "broadcast",
        |mut store, (method, payload, except): (String, Vec<u8>, Vec<String>)| {
            for id in except.iter().filter(|id| !id.is_empty()) {
                check_id(store.data_mut(), id)?;
            }
            let (_, calls) = of_command(store.data_mut())?;
            calls.broadcast(method, payload.into(), except);
            Ok(())
        },
    )?;
    interface.func_wrap("attach", |mut store, (id, attachment): (String, Vec<u8>)| {
        check_id(store.data_mut(), &id)?;
        let (view, calls) = of_command(store.data_mut())?;
        calls.attach(view, &id, attachment.into());
        Ok(())
    })?;
    interface.func_wrap("close", |mut store, (id, code, reason): (String, u32, String)| {
        check_id(store.data_mut(), &id)?;
        let (view, calls) = of_command(store.data_mut())?;
        let Some(code) = Code::from_u32(code) else {
            let reason = format!("it closed a connection with the code {code}; codes are 0 to 16");
            return Err(wasmtime::Error::new(Failure::Malformed { reason }));
        };
        calls.close(view, &id, Status::new(code, text::clip(&reason, CLOSE_REASON_BYTES_MAX)));
        Ok(())
    })
}

fn of_command(data: &mut StoreData) -> wasmtime::Result<(&ConnectionView, &mut ConnectionCalls)> {
    if !data.handles_entity_command {
        return Err(wasmtime::Error::new(ONLY_COMMANDS));
    }
    let view: &ConnectionView = data.connections.get_or_insert_default();
    let calls: &mut ConnectionCalls = data.connection_calls.get_or_insert_default();
    Ok((view, calls))
}

/// Warns once in a command. An id may come from a client, so a wrong one is no failure.
fn check_id(data: &mut StoreData, id: &str) -> wasmtime::Result<()> {
    let (_, calls) = of_command(data)?;
    if may_be_connection_id(id) || calls.has_wrong_id {
        return Ok(());
    }
    calls.has_wrong_id = true;
    let warning = format!(
        "warning: {:?} is not the id of a connection, so it matches none; to find a user's connections, attach the \
         name in the opening, and search the list of connections\n",
        text::printable(id, 64)
    );
    data.output(|output| output.print(warning.as_bytes(), false));
    Ok(())
}

fn lower(id: &str, connection: &EntityConnection) -> Connection {
    Connection {
        id: id.to_owned(),
        method: connection.method.to_string(),
        attachment: connection.attachment.to_vec(),
    }
}
