//! Ports for servers that cannot choose one themselves.

use std::net::{TcpListener, UdpSocket};
use std::ops::Range;

/// Below those that Linux and macOS give to connections and to listeners on port 0.
const PORTS: Range<u16> = 12_000..20_000;

/// A TCP port of 127.0.0.1 that no other test gets while this process lives, even if nothing listens on it.
pub fn free_port() -> u16 {
    let first = std::process::id() as usize % PORTS.len();
    let reserve = |port: &u16| {
        // The UDP port with the same number is the reservation.
        let reservation = UdpSocket::bind(("127.0.0.1", *port));
        reservation.map(std::mem::forget).is_ok() && TcpListener::bind(("127.0.0.1", *port)).is_ok()
    };
    PORTS.cycle().skip(first).take(PORTS.len()).find(reserve).expect("a free port")
}
