//! The rates for each caller or address in a `stead.Limit`. The gateway counts them, without the store.

use std::sync::Arc;

use prost_reflect::MethodDescriptor;

use crate::method_limit::{self, CallRate};

#[derive(Debug)]
pub struct ClientLimit {
    /// `package.Service/Method`, or the name of the service whose methods share it.
    pub name: Arc<str>,
    pub per: ClientKind,
    pub rate: CallRate,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ClientKind {
    Caller,
    Address,
}

impl ClientKind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Caller => "caller",
            Self::Address => "address",
        }
    }
}

impl ClientLimit {
    /// Those of the method and of its service, which all hold. The error is a sentence without the method's name.
    pub(crate) fn of(method: &MethodDescriptor) -> Result<Vec<Self>, String> {
        let service = method.parent_service();
        let mut limits = Vec::new();
        for (options, written, name) in [
            (method.options(), "limit", format!("{}/{}", service.full_name(), method.name())),
            (service.options(), "service_limit", service.full_name().to_owned()),
        ] {
            let Some(option) = method_limit::read(&options)? else { continue };
            for (per, rates) in
                [(ClientKind::Caller, option.per_caller), (ClientKind::Address, option.per_address)]
            {
                let rates = CallRate::parse_all(&rates).map_err(|fault| {
                    format!("in per_{} of (stead.{written}), {fault}", per.name())
                })?;
                limits.extend(rates.into_iter().map(|rate| Self {
                    name: (*name).into(),
                    per,
                    rate,
                }));
            }
        }
        Ok(limits)
    }
}
