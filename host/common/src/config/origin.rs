//! Origins and names of hosts, written as browsers send them.

use crate::config::layers::RawSetting;
use crate::config::value;

pub(super) fn origins(setting: &RawSetting) -> Result<Vec<String>, String> {
    value::list(setting, "origins")?.iter().map(|typed| origin(typed)).collect()
}

/// In lower case, in Punycode and without a default port, because origins are compared byte by byte.
fn origin(typed: &str) -> Result<String, String> {
    if typed == "*" {
        return Ok(typed.into());
    }
    refuse_pattern(typed)?;
    let is_origin = |url: &::url::Url| {
        let origin = url.origin().ascii_serialization();
        matches!(url.scheme(), "http" | "https") && url.as_str() == format!("{origin}/")
    };
    let url = ::url::Url::parse(typed).ok().filter(is_origin).filter(|_| typed.contains("://"));
    url.map(|url| url.origin().ascii_serialization()).ok_or_else(|| {
        format!(
            "{typed:?} is not an origin; write `*`, or scheme and host like https://shop.example"
        )
    })
}

/// Names without a scheme, each with an optional port.
pub(super) fn hosts(setting: &RawSetting) -> Result<Vec<String>, String> {
    let hosts = value::list(setting, "host names")?;
    if hosts.is_empty() && setting.value.is_str() {
        return Err("it is empty; write `*` or a name like shop.example, or remove it".into());
    }
    hosts.iter().map(|typed| host(typed)).collect()
}

fn host(typed: &str) -> Result<String, String> {
    if typed == "*" {
        return Ok(typed.into());
    }
    refuse_pattern(typed)?;
    let with_port = typed
        .rsplit_once(':')
        .and_then(|(name, port)| Some((name, port.parse::<std::num::NonZeroU16>().ok()?)));
    let name = with_port.map_or(typed, |(name, _)| name);
    let host = ::url::Host::parse(name.trim_end_matches('.')).map_err(|_| {
        format!(
            "{typed:?} is not the name of a host; write `*`, or a name like shop.example or shop.example:8443"
        )
    })?;
    match with_port.map(|(_, port)| port.get()) {
        None => Ok(host.to_string()),
        Some(80 | 443) => {
            Err(format!("{typed:?} has a port that browsers leave out; write {host}"))
        }
        Some(port) => Ok(format!("{host}:{port}")),
    }
}

fn refuse_pattern(typed: &str) -> Result<(), String> {
    if typed.contains('*') || typed.starts_with('.') || typed.contains("://.") {
        return Err(format!(
            "{typed:?} would never match, because there are no patterns; name each one, or write `*` alone for all"
        ));
    }
    Ok(())
}
