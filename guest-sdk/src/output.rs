//! What a function prints, and why it panicked.
//!
//! `wasm32-unknown-unknown` has no standard output, so the macros of the standard library print
//! nothing there. These have the same names, and `stead logs` shows what they print. In native tests
//! they print as usual.

#[cfg(not(target_arch = "wasm32"))]
use std::fmt::Arguments;

/// Prints as `std::print!` does. `stead logs` shows it.
#[macro_export]
macro_rules! print {
    ($($text:tt)*) => {
        $crate::__private::print(::core::format_args!($($text)*))
    };
}

/// Prints a line as `std::println!` does. `stead logs` shows it.
///
/// One line in `src/lib.rs` gives these macros to all modules of a crate:
///
/// ```
/// #[macro_use]
/// extern crate stead_sdk;
/// # fn main() {
/// println!("{} items", 3);
/// # }
/// ```
#[macro_export]
macro_rules! println {
    () => {
        $crate::print!("\n")
    };
    ($($text:tt)*) => {
        $crate::__private::print(::core::format_args!("{}\n", ::core::format_args!($($text)*)))
    };
}

/// Prints as `std::eprint!` does. `stead logs` shows it.
#[macro_export]
macro_rules! eprint {
    ($($text:tt)*) => {
        $crate::__private::print_error(::core::format_args!($($text)*))
    };
}

/// Prints a line as `std::eprintln!` does. `stead logs` shows it.
#[macro_export]
macro_rules! eprintln {
    () => {
        $crate::eprint!("\n")
    };
    ($($text:tt)*) => {
        $crate::__private::print_error(::core::format_args!("{}\n", ::core::format_args!($($text)*)))
    };
}

/// Prints and returns a value, with its place in the source, as `std::dbg!` does. `stead logs` shows
/// it.
#[macro_export]
macro_rules! dbg {
    () => {
        $crate::eprintln!("[{}:{}:{}]", ::core::file!(), ::core::line!(), ::core::column!())
    };
    ($value:expr $(,)?) => {
        match $value {
            value => {
                $crate::eprintln!(
                    "[{}:{}:{}] {} = {:#?}",
                    ::core::file!(),
                    ::core::line!(),
                    ::core::column!(),
                    ::core::stringify!($value),
                    &value
                );
                value
            }
        }
    };
    ($($value:expr),+ $(,)?) => {
        ($($crate::dbg!($value)),+,)
    };
}

#[cfg(target_arch = "wasm32")]
pub use host::{print, print_error};

#[cfg(target_arch = "wasm32")]
pub(crate) use host::report_panics;

#[cfg(target_arch = "wasm32")]
mod host {
    use std::borrow::Cow;
    use std::fmt::Arguments;

    use crate::contract::bindings::stead::function::output;

    /// The host keeps less of what a call prints.
    const BYTES_MAX: usize = 16 << 10;

    pub fn print(text: Arguments<'_>) {
        output::print(end(&whole(text)));
    }

    pub fn print_error(text: Arguments<'_>) {
        output::print_error(end(&whole(text)));
    }

    fn whole(text: Arguments<'_>) -> Cow<'static, str> {
        text.as_str().map_or_else(|| text.to_string().into(), Cow::Borrowed)
    }

    fn end(text: &str) -> &str {
        &text[text.ceil_char_boundary(text.len().saturating_sub(BYTES_MAX))..]
    }

    /// Tells the host the message and the place of a panic, which would only be a trap to it.
    pub(crate) fn report_panics() {
        std::panic::set_hook(Box::new(|panic| print_error(format_args!("{panic}\n"))));
    }
}

#[cfg(not(target_arch = "wasm32"))]
pub fn print(text: Arguments<'_>) {
    std::print!("{text}");
}

#[cfg(not(target_arch = "wasm32"))]
pub fn print_error(text: Arguments<'_>) {
    std::eprint!("{text}");
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_macros_take_what_those_of_the_standard_library_take() {
        let name = "ada";
        crate::print!("{name}");
        crate::println!();
        crate::println!("{name} has {} items, {{}}", 3);
        crate::eprintln!("{name:>5}");
        let (one, text) = crate::dbg!(1, name.to_owned());
        assert_eq!((one, &*text), (1, "ada"));
    }
}
