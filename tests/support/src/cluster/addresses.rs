//! Gives each cluster addresses that no other test process has, so that its nodes can have fixed ports.

use std::net::{Ipv4Addr, TcpListener};
use std::sync::atomic::{AtomicU32, Ordering};

/// Below the ports that the kernel chooses.
const CLAIM_PORT: u16 = 7831;
const BLOCKS: u32 = 128 * 256;

/// The second and third byte of addresses. A listening socket is the claim, so it ends with the process.
pub struct AddressBlock {
    pub bytes: [u8; 2],
    _claim: TcpListener,
}

impl AddressBlock {
    pub fn claim() -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        // Processes begin at different blocks, because the nodes of a test may outlive it for a moment.
        let claim = |_| {
            let block = (std::process::id() + COUNT.fetch_add(1, Ordering::Relaxed)) % BLOCKS;
            let bytes = [64 + (block / 256) as u8, block as u8];
            let address = Ipv4Addr::new(127, bytes[0], bytes[1], 1);
            Some(Self { bytes, _claim: TcpListener::bind((address, CLAIM_PORT)).ok()? })
        };
        (0..BLOCKS).find_map(claim).expect("a free block of addresses")
    }

    /// All of 127/8 is loopback.
    pub fn loopback(&self, node: usize) -> Ipv4Addr {
        Ipv4Addr::new(127, self.bytes[0], self.bytes[1], 10 + node as u8)
    }
}
