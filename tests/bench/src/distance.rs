//! Puts a server on this machine at the distance of another one.
//!
//! The tests' relay waits with tokio's timers, which would make nearly 3 ms of a round trip.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

const PIECE_BYTES: usize = 256 * 1024;

/// A port that leads to `port`, with this delay in each direction, until the process ends.
pub fn delayed(port: u16, delay: Duration) -> io::Result<u16> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let own = listener.local_addr()?.port();
    thread::spawn(move || {
        for client in listener.incoming() {
            if let Err(error) = client.and_then(|client| connect(client, port, delay)) {
                eprintln!("  cannot relay a connection: {error}");
            }
        }
    });
    Ok(own)
}

fn connect(client: TcpStream, port: u16, delay: Duration) -> io::Result<()> {
    let server = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    for (mut from, mut to) in [(client.try_clone()?, server.try_clone()?), (server, client)] {
        to.set_nodelay(true)?;
        thread::spawn(move || {
            let mut piece = vec![0; PIECE_BYTES];
            while let Ok(bytes @ 1..) = from.read(&mut piece) {
                thread::sleep(delay);
                if to.write_all(&piece[..bytes]).is_err() {
                    break;
                }
            }
            _ = to.shutdown(Shutdown::Both);
        });
    }
    Ok(())
}
