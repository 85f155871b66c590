//! The host's side of `stead:function/secrets`.

use wasmtime::component::Linker;

use crate::failure::Interrupt;
use crate::store::StoreData;

/// The linker accepts 0.1.x for 0.1.0.
const INTERFACE: &str = "stead:function/secrets@0.1.0";

const ONLY_ACTIONS: Interrupt = Interrupt::Forbidden(
    "the function asked for a secret, which only an action may; pass an entity what it needs in its \
     command",
);

pub fn add_to_linker(linker: &mut Linker<StoreData>) -> wasmtime::Result<()> {
    let mut secrets = linker.instance(INTERFACE)?;
    secrets.func_wrap("names", |store, (): ()| match &store.data().granted {
        Some(granted) => Ok((granted.secret_names(),)),
        None => Err(wasmtime::Error::new(ONLY_ACTIONS)),
    })?;
    secrets.func_wrap("get", |store, (name,): (String,)| match &store.data().granted {
        Some(granted) => Ok((granted.secret(&name).inspect_err(|it| granted.notes.sentence(it)),)),
        None => Err(wasmtime::Error::new(ONLY_ACTIONS)),
    })
}
