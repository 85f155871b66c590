//! The proxies that may name the client of a request.

use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;

use crate::config::layers::RawSetting;
use crate::config::value;

/// By default there are none. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct TrustedProxies(Arc<[IpNet]>);

impl TrustedProxies {
    pub fn parse(list: &[String]) -> Result<Self, String> {
        let network = |typed: &String| {
            let address = typed.parse::<IpAddr>().map(|it| it.to_canonical().into());
            address.or_else(|_| typed.parse::<IpNet>()).map_err(|_| {
                format!("{typed:?} is no IP address or network; write 127.0.0.1, or 10.0.0.0/8")
            })
        };
        list.iter().map(network).collect::<Result<_, _>>().map(Self)
    }

    pub fn has(&self, address: IpAddr) -> bool {
        self.0.iter().any(|network| network.contains(&address))
    }
}

pub(super) fn trusted(setting: &RawSetting) -> Result<TrustedProxies, String> {
    TrustedProxies::parse(&value::list(setting, "addresses")?)
}
