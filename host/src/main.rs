//! Stead: a host for stateful functions in WebAssembly. This crate assembles a node from the crates
//! beside it, and gives it to the command line. ARCHITECTURE.md is the map.

#[cfg(target_env = "gnu")]
mod allocator;
mod node;

fn main() -> std::process::ExitCode {
    #[cfg(target_env = "gnu")]
    // SAFETY: no thread has been started.
    unsafe {
        allocator::configure();
    }
    stead_cli::main(|config| Box::pin(node::run(config)))
}
