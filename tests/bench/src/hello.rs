//! A bare hyper server with a fixed body, on a runtime like that of the host, for comparison.

use std::convert::Infallible;
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use anyhow::Context as _;
use bytes::Bytes;
use http::Response;
use http_body_util::Full;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;

/// Starts the server and returns its address. It ends with this process.
///
/// It has a process of its own, as the host has: switching between threads of the load generator would be cheaper.
pub fn start() -> anyhow::Result<String> {
    start_with("hello".len())
}

pub fn start_with(body_bytes: usize) -> anyhow::Result<String> {
    let mut command = Command::new(std::env::current_exe()?);
    command.arg(format!("--hello={body_bytes}"));
    let mut server = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let output = server.stdout.take().context("the bare server has no output")?;
    let address = BufReader::new(output).lines().next().context("the bare server has ended")??;
    std::mem::forget(server);
    Ok(address)
}

/// Prints its address, and serves until its input ends.
pub fn run(body_bytes: usize) -> anyhow::Result<()> {
    let body = &*vec![b';'; body_bytes].leak();
    let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    listener.set_nonblocking(true)?;
    println!("{}", listener.local_addr()?);
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    std::thread::spawn(move || runtime.block_on(serve(listener, body)));
    std::io::read_to_string(std::io::stdin())?;
    Ok(())
}

async fn serve(listener: std::net::TcpListener, body: &'static [u8]) -> std::io::Result<()> {
    let listener = TcpListener::from_std(listener)?;
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        tokio::spawn(http1::Builder::new().serve_connection(
            TokioIo::new(stream),
            service_fn(move |_| async move {
                Ok::<_, Infallible>(Response::new(Full::new(Bytes::from_static(body))))
            }),
        ));
    }
}
