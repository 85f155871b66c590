//! Gives each node a network namespace on a bridge. A partition then drops packets in the kernel.
//! Needs root, `ip` and `nft`.

use std::net::Ipv4Addr;
use std::process::{Command, Stdio};

use crate::cluster::addresses::AddressBlock;

/// The network of a cluster. Dropping it deletes it.
pub struct Net {
    bridge: String,
    addresses: AddressBlock,
    nodes: Vec<String>,
}

/// The direction in which packets are dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Drops {
    Incoming,
    Outgoing,
    Both,
}

impl Net {
    /// Returns why network namespaces cannot be created here, or `None`.
    pub fn missing() -> Option<String> {
        // SAFETY: geteuid takes nothing and cannot fail.
        if unsafe { libc::geteuid() } != 0 {
            return Some("network namespaces need root".into());
        }
        for tool in ["ip", "nft"] {
            crate::files::program(tool);
        }
        // Root in a container may still lack this right.
        let block = AddressBlock::claim();
        let name = format!("stead-try-{:04x}", u16::from_be_bytes(block.bytes));
        let tried = run("ip", &["netns", "add", &name]);
        let _ = run("ip", &["netns", "delete", &name]);
        tried.err()
    }

    pub fn new() -> Self {
        let net = loop {
            let addresses = AddressBlock::claim();
            let bridge = format!("stead{:04x}", u16::from_be_bytes(addresses.bytes));
            // A test that was killed has left its network behind.
            if run("ip", &["link", "show", &bridge]).is_err() {
                break Self { bridge, addresses, nodes: Vec::new() };
            }
        };
        net.must("ip", &["link", "add", &net.bridge, "type", "bridge"]);
        let address = format!("{}/24", net.outside());
        net.must("ip", &["address", "add", &address, "dev", &net.bridge]);
        net.must("ip", &["link", "set", &net.bridge, "up"]);
        net
    }

    /// The address at which the nodes see this process.
    pub fn outside(&self) -> Ipv4Addr {
        let [b, c] = self.addresses.bytes;
        Ipv4Addr::new(10, b, c, 1)
    }

    pub fn address(&self, node: usize) -> Ipv4Addr {
        let [b, c] = self.addresses.bytes;
        Ipv4Addr::new(10, b, c, 10 + node as u8)
    }

    pub fn namespace(&self, node: usize) -> &str {
        &self.nodes[node]
    }

    /// Adds a namespace for another node.
    pub fn add(&mut self) {
        let node = self.nodes.len();
        let name = format!("{}-{node}", self.bridge);
        let (outer, inner) = (format!("{}o{node}", self.bridge), "eth0");
        let address = format!("{}/24", self.address(node));
        self.must("ip", &["netns", "add", &name]);
        self.nodes.push(name.clone());
        let pair = ["type", "veth", "peer", "name", inner, "netns", &name];
        self.must("ip", &[&["link", "add", &outer][..], &pair].concat());
        self.must("ip", &["link", "set", &outer, "master", &self.bridge, "up"]);
        self.must("ip", &["-n", &name, "address", "add", &address, "dev", inner]);
        self.must("ip", &["-n", &name, "link", "set", inner, "up"]);
        self.must("ip", &["-n", &name, "link", "set", "lo", "up"]);
        for (chain, hook) in [("in", "input"), ("out", "output")] {
            if chain == "in" {
                self.nft(node, "add table inet stead");
            }
            let rule =
                format!("add chain inet stead {chain} {{ type filter hook {hook} priority 0; }}");
            self.nft(node, &rule);
        }
    }

    /// Drops packets between a node and an address.
    pub fn cut(&self, node: usize, from: Ipv4Addr, drops: Drops) {
        if drops != Drops::Outgoing {
            self.nft(node, &format!("add rule inet stead in ip saddr {from} drop"));
        }
        if drops != Drops::Incoming {
            self.nft(node, &format!("add rule inet stead out ip daddr {from} drop"));
        }
    }

    /// Drops some of the packets that the node receives from the cluster, at most 99 %.
    pub fn lose(&self, node: usize, percent: u32) {
        let outside = self.outside();
        self.nft(
            node,
            &format!(
                "add rule inet stead in ip saddr != {outside} numgen random mod 100 < {percent} drop"
            ),
        );
    }

    /// Removes all faults of a node.
    pub fn heal(&self, node: usize) {
        self.nft(node, "flush table inet stead");
    }

    fn nft(&self, node: usize, command: &str) {
        self.must("ip", &["netns", "exec", &self.nodes[node], "nft", command]);
    }

    fn must(&self, program: &str, arguments: &[&str]) {
        run(program, arguments).unwrap_or_else(|error| panic!("{error}"));
    }
}

impl Default for Net {
    fn default() -> Self {
        Self::new()
    }
}

impl Drop for Net {
    fn drop(&mut self) {
        for node in &self.nodes {
            let _ = run("ip", &["netns", "delete", node]);
        }
        let _ = run("ip", &["link", "delete", &self.bridge]);
    }
}

fn run(program: &str, arguments: &[&str]) -> Result<(), String> {
    let done = Command::new(program).args(arguments).stdin(Stdio::null()).output();
    let done = done.map_err(|error| format!("cannot start {program}: {error}"))?;
    if done.status.success() {
        return Ok(());
    }
    let complaint = String::from_utf8_lossy(&done.stderr);
    Err(format!("{program} {}: {}", arguments.join(" "), complaint.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reaches(net: &Net, from: usize, to: Ipv4Addr) -> bool {
        answers_within(stead_common::testing::PATIENCE.as_secs_f64(), net, from, to)
    }

    fn is_silent(net: &Net, from: usize, to: Ipv4Addr) -> bool {
        !answers_within(0.5, net, from, to)
    }

    fn answers_within(seconds: f64, net: &Net, from: usize, to: Ipv4Addr) -> bool {
        // Uses bash to connect, because no other tool is on every machine.
        let connect = format!("timeout {seconds} bash -c 'echo > /dev/tcp/{to}/7' 2>&1");
        let mut command = Command::new("ip");
        command.args(["netns", "exec", net.namespace(from), "sh", "-c", &connect]);
        let told = command.output().expect("ip");
        // Nothing listens there. So a refusal proves that packets cross the network both ways.
        String::from_utf8_lossy(&told.stdout).contains("refused")
    }

    #[test]
    fn nodes_reach_each_other_until_they_are_cut_off() {
        if let Some(reason) = Net::missing() {
            crate::skipped(&reason);
            return;
        }
        let mut net = Net::new();
        net.add();
        net.add();
        let (one, other, outside) = (net.address(0), net.address(1), net.outside());
        assert!(reaches(&net, 0, other) && reaches(&net, 0, outside));
        for drops in [Drops::Incoming, Drops::Outgoing, Drops::Both] {
            net.cut(0, other, drops);
            assert!(is_silent(&net, 0, other), "{drops:?}");
            assert!(is_silent(&net, 1, one), "{drops:?}");
            assert!(reaches(&net, 0, outside), "{drops:?}");
            net.heal(0);
            assert!(reaches(&net, 0, other), "{drops:?}");
        }
        net.lose(0, 99);
        assert!(reaches(&net, 0, outside));
    }
}
