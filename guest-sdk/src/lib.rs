//! Write stateful functions for Stead in Rust.
//!
//! A function consists of a .proto, a struct, an implementation of the service's trait, and one
//! line of macro. `examples/shopping-cart` is a complete one. docs/languages/rust.md explains
//! the other kinds: [`EventSourced`], [`Value`] and [`Replicated`] entities, a
//! [`Workflow`], an [`Action`], a [`View`], an [HTTP handler](web).
//!
//! A command handler takes `&self`, so it cannot change the state. It [emits](Context::emit)
//! events; the host stores them; and only [`EventSourced::apply`] changes the state, now and at
//! every replay.

// The code that the macros generate names `::stead_sdk`, in this crate too.
extern crate self as stead_sdk;

mod action;
mod ambient;
mod appended;
mod call;
mod claims;
mod connection;
mod context;
#[cfg(target_arch = "wasm32")]
mod contract;
mod deletion;
#[cfg(any(target_arch = "wasm32", test))]
mod descriptors;
pub mod durable_stream;
mod entity;
mod event;
mod event_time;
mod host;
mod http;
mod instance;
mod json;
mod lifetime;
mod message;
mod module;
mod outcome;
mod output;
mod random;
mod rejection;
pub mod replicated;
pub mod service;
mod task;
#[cfg(not(target_arch = "wasm32"))]
pub mod testing;
mod timer;
mod value;
mod view;
pub mod web;
pub mod workflow;

#[cfg(target_arch = "wasm32")]
mod guest;

// Last, so that the linker puts its pool behind the other static data, with which it shares a page.
// Not for WASI, whose C library calls `free` for lists that the host has had Rust allocate.
#[cfg(any(all(target_arch = "wasm32", target_os = "unknown"), test))]
#[cfg(not(any(feature = "custom-allocator", target_feature = "atomics")))]
mod allocator;

pub use action::{Action, Requests, Responses};
pub use call::{Call, Metadata};
pub use claims::Claims;
pub use connection::{ConnectionTurn, Connections, OpenConnection, StreamedMethod};
pub use context::{Context, Outcome, Reply};
pub use deletion::{Deletion, DeletionReason};
pub use entity::EventSourced;
pub use event::{Events, IntoEvents, NoEvents};
pub use event_time::{event_time, event_time_ms};
pub use http::{HttpRequest, HttpResponse, HttpStream, HttpUpload};
pub use message::EncodedMessage;
pub use module::EntityType;
pub use rejection::{Code, Gone, Rejection};
pub use replicated::Replicated;
pub use stead_sdk_macros::{Events, Replicated};
pub use task::Task;
pub use timer::TimerSetting;
pub use value::Value;
pub use view::{Change, Deleted, View};
pub use workflow::{Ctx, Workflow};

pub use prost;
pub use prost_types;

/// Includes the code that `stead_build::compile` generated for a protobuf package.
///
/// ```ignore
/// mod shop {
///     stead_sdk::include_proto!("shop.v1");
/// }
/// ```
///
/// If a package uses types of a package inside it, include that one in a module of its own: `a.b`
/// finds the types of `a.b.c` in `mod c`.
#[macro_export]
macro_rules! include_proto {
    ($package:literal) => {
        include!(concat!(env!("OUT_DIR"), "/", $package, ".rs"));
    };
}

/// Rejects the command: returns a [`Rejection`] with a [`Code`] and a text, as in `format!`.
///
/// ```
/// # use stead_sdk::{Rejection, reject};
/// fn positive(quantity: i32) -> Result<(), Rejection> {
///     if quantity <= 0 {
///         reject!(InvalidArgument, "quantity is {quantity}, and must be positive");
///     }
///     Ok(())
/// }
/// assert_eq!(positive(-1).unwrap_err().code, stead_sdk::Code::InvalidArgument);
/// ```
#[macro_export]
macro_rules! reject {
    ($code:ident, $($text:tt)+) => {
        return ::core::result::Result::Err($crate::Rejection::new(
            $crate::Code::$code,
            ::std::format!($($text)+),
        ))
    };
}

/// Makes this crate a module of stateful functions. Use it once, with one line for each function:
/// its kind (event-sourced if there is none), the struct, and the service that it implements. An
/// entity also has the name of its journal, which must never change; a view has the name of the
/// journal that it reads.
///
/// ```ignore
/// stead_sdk::export! {
///     Cart: ShoppingCart, journal = "shopping-cart";
///     Account: Ledger, journal = "account", snapshot_every = 50, memory_max_mib = 16;
///     value Profile: Profiles, journal = "profile", history = 10;
///     value Session: Sessions, journal = "session", expire_after = Duration::from_mins(30);
///     replicated Article: Articles, journal = "article", durability = "memory";
///     workflow Purchase: Checkout, journal = "checkout";
///     action Mailer: Mail;
///     http Site, prefix = "/api";
///     view Popular: PopularItemsRows, journal = "item", version = 2;
/// }
/// ```
///
/// Further settings are the methods of [`EntityType`], or for `http` those of [`web::HandlerType`].
#[macro_export]
macro_rules! export {
    ($($declarations:tt)+) => {
        const _: () = {
            struct Module;

            impl $crate::__private::Module for Module {
                fn entity_types() -> ::std::vec::Vec<$crate::EntityType> {
                    let mut types = ::std::vec::Vec::new();
                    $crate::__declare!(types; $($declarations)+);
                    types
                }
            }

            $crate::__export_module!(Module);
        };
    };
}

/// Takes the lines of `export!` one by one.
#[doc(hidden)]
#[macro_export]
macro_rules! __declare {
    ($types:ident;) => {};
    ($types:ident; value $entity:ty : $($service:ident)::+, journal = $journal:expr
        $(, $key:ident = $value:expr)* $(,)? $(; $($rest:tt)*)?) => {
        let declared = $crate::EntityType::value($($service)::+::<$entity>(), $journal);
        $types.push(declared$(.$key($value))*);
        $crate::__declare!($types; $($($rest)*)?);
    };
    ($types:ident; replicated $entity:ty : $($service:ident)::+, journal = $journal:expr
        $(, $key:ident = $value:expr)* $(,)? $(; $($rest:tt)*)?) => {
        let declared = $crate::EntityType::replicated($($service)::+::<$entity>(), $journal);
        $types.push(declared$(.$key($value))*);
        $crate::__declare!($types; $($($rest)*)?);
    };
    ($types:ident; workflow $workflow:ty : $($service:ident)::+, journal = $journal:expr
        $(, $key:ident = $value:expr)* $(,)? $(; $($rest:tt)*)?) => {
        let declared = $crate::EntityType::workflow($($service)::+::<$workflow>(), $journal);
        $types.push(declared$(.$key($value))*);
        $crate::__declare!($types; $($($rest)*)?);
    };
    ($types:ident; action $action:ty : $($service:ident)::+
        $(, $key:ident = $value:expr)* $(,)? $(; $($rest:tt)*)?) => {
        let declared = $crate::EntityType::action($($service)::+::<$action>());
        $types.push(declared$(.$key($value))*);
        $crate::__declare!($types; $($($rest)*)?);
    };
    ($types:ident; http $handler:ident, prefix = $prefix:expr
        $(, $key:ident = $value:expr)* $(,)? $(; $($rest:tt)*)?) => {
        let name = concat!(env!("CARGO_CRATE_NAME"), ".", stringify!($handler));
        let declared = $crate::web::HandlerType::new::<$handler>(name, $prefix);
        $types.push($crate::EntityType::from(declared$(.$key($value))*));
        $crate::__declare!($types; $($($rest)*)?);
    };
    ($types:ident; view $view:ty : $($service:ident)::+, journal = $journal:expr
        $(, $key:ident = $value:expr)* $(,)? $(; $($rest:tt)*)?) => {
        let declared = $crate::EntityType::view::<$view>($($service)::+(), $journal);
        $types.push(declared$(.$key($value))*);
        $crate::__declare!($types; $($($rest)*)?);
    };
    // Older programs call the journal of a view its source.
    ($types:ident; view $view:ty : $($service:ident)::+, source = $($rest:tt)+) => {
        $crate::__declare!($types; view $view : $($service)::+, journal = $($rest)+);
    };
    ($types:ident; $entity:ty : $($service:ident)::+, journal = $journal:expr
        $(, $key:ident = $value:expr)* $(,)? $(; $($rest:tt)*)?) => {
        let declared = $crate::EntityType::event_sourced($($service)::+::<$entity>(), $journal);
        $types.push(declared$(.$key($value))*);
        $crate::__declare!($types; $($($rest)*)?);
    };
}

#[cfg(target_arch = "wasm32")]
#[doc(hidden)]
#[macro_export]
macro_rules! __export_module {
    ($module:ident) => {
        $crate::__private::bindings::__export_function!($module with_types_in $crate::__private::bindings);

        // An older host, which cannot run the module, finds out here why.
        #[unsafe(link_section = "stead:sdk")]
        pub static SDK: [u8; $crate::__private::SDK_BYTES.len()] = $crate::__private::SDK_BYTES;

        // The linker joins the sections of one name, so each word stands between spaces.
        #[unsafe(link_section = "stead:properties")]
        pub static STEAD_EVENT_TIMES: [u8; 13] = *b" event-times ";

        #[cfg(target_os = "wasi")]
        #[unsafe(link_section = "stead:properties")]
        pub static STEAD_EVENT_CLOCK: [u8; 13] = *b" event-clock ";
    };
}

/// Natively there is no host to export to; the compiler still checks the declaration.
#[cfg(not(target_arch = "wasm32"))]
#[doc(hidden)]
#[macro_export]
macro_rules! __export_module {
    ($module:ident) => {
        const _: fn() -> ::std::vec::Vec<$crate::EntityType> =
            <$module as $crate::__private::Module>::entity_types;
    };
}

#[doc(hidden)]
pub mod __private {
    #[cfg(target_arch = "wasm32")]
    pub use crate::contract::bindings;
    pub use crate::event::{functions, unknown_event};
    #[cfg(target_arch = "wasm32")]
    pub use crate::guest::SDK_BYTES;
    pub use crate::message::decode;
    pub use crate::module::Module;
    pub use crate::output::{print, print_error};
}
