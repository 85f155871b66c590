//! Who is at the other end of a connection, and what a trusted proxy there says of its client.
//!
//! The header `forwarded` is ignored: most proxies pass a client's on unchanged.

use std::net::{IpAddr, SocketAddr};

use http::{HeaderMap, HeaderName};

use stead_common::budget::network_of;
use stead_common::config::TrustedProxies;

const X_FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const X_FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
pub const X_FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");

pub struct RemoteEnd {
    address: IpAddr,
    /// None unless it is one of them.
    proxies: Option<TrustedProxies>,
}

impl RemoteEnd {
    pub fn new(address: IpAddr, proxies: &TrustedProxies) -> Self {
        let address = address.to_canonical();
        Self { address, proxies: proxies.has(address).then(|| proxies.clone()) }
    }

    /// None for a trusted proxy, whose connections are those of many clients.
    pub fn network(&self) -> Option<IpAddr> {
        self.proxies.is_none().then(|| network_of(self.address))
    }

    /// Each proxy appends the address that it sees. What stands before the last untrusted one may be made up.
    pub fn client_address(&self, headers: &HeaderMap) -> IpAddr {
        let Some(proxies) = &self.proxies else { return self.address };
        let address = |item: &str| {
            let with_port = || item.parse().ok().map(|it: SocketAddr| it.ip());
            item.trim_matches(['[', ']']).parse().ok().or_else(with_port)
        };
        let mut client = self.address;
        for before in last_first(headers, X_FORWARDED_FOR).map_while(address) {
            client = before.to_canonical();
            if !proxies.has(client) {
                break;
            }
        }
        client
    }

    pub fn forwarded_scheme(&self, headers: &HeaderMap) -> Option<&'static str> {
        let told = self.told(headers, X_FORWARDED_PROTO)?;
        ["http", "https"].into_iter().find(|scheme| scheme.eq_ignore_ascii_case(told))
    }

    pub fn forwarded_host<'a>(&self, headers: &'a HeaderMap) -> Option<&'a str> {
        self.told(headers, X_FORWARDED_HOST)
    }

    fn told<'a>(&self, headers: &'a HeaderMap, name: HeaderName) -> Option<&'a str> {
        self.proxies.as_ref()?;
        last_first(headers, name).next().filter(|item| !item.is_empty())
    }
}

/// Whether a request says that it has passed a proxy, trusted or not.
pub fn is_forwarded(headers: &HeaderMap) -> bool {
    [X_FORWARDED_FOR, X_FORWARDED_PROTO, X_FORWARDED_HOST]
        .iter()
        .any(|name| headers.contains_key(name))
}

/// The lines are split as bytes, so that a client's odd bytes cannot hide what a proxy has appended.
fn last_first(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let lines = headers.get_all(name).into_iter().rev();
    let items = lines.flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b','));
    items.map(|item| std::str::from_utf8(item).unwrap_or_default().trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_client_is_the_last_address_that_is_no_trusted_proxy() {
        let proxies = TrustedProxies::parse(&["10.0.0.0/8".into()]).unwrap();
        for (remote, lines, client) in [
            ("192.0.2.9", &["192.0.2.1"][..], "192.0.2.9"),
            ("10.0.0.1", &[], "10.0.0.1"),
            ("::ffff:10.0.0.1", &["192.0.2.7, 192.0.2.1:443", "10.0.0.2"], "192.0.2.1"),
            ("10.0.0.1", &["caf\u{e9}, [2001:db8::1]:80"], "2001:db8::1"),
            ("10.0.0.1", &["192.0.2.7, unknown"], "10.0.0.1"),
        ] {
            let headers = lines
                .iter()
                .map(|line| (X_FORWARDED_FOR, line.as_bytes().try_into().unwrap()))
                .collect();
            let remote = RemoteEnd::new(remote.parse().unwrap(), &proxies);
            assert_eq!(remote.client_address(&headers).to_string(), client);
        }
    }
}
