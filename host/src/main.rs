//! Stead: a host for stateful functions in WebAssembly. This crate joins the command line, the node and
//! the gateway. ARCHITECTURE.md is the map.

#[cfg(target_env = "gnu")]
mod allocator;
mod gateway;

fn main() -> std::process::ExitCode {
    #[cfg(target_env = "gnu")]
    // SAFETY: no thread has been started.
    unsafe {
        allocator::configure();
    }
    stead_cli::main(|config| stead_node::run(config, gateway::open))
}
