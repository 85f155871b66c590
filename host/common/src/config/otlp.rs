//! The environment variables that OpenTelemetry defines for exporters of OTLP, with their meaning elsewhere.

use std::ffi::OsString;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use http::{HeaderName, HeaderValue, Uri};
use percent_encoding::percent_decode_str;

use crate::config::tls_files::TlsFiles;
use crate::limits;
use crate::trace::Sampling;

/// The signals that a node sends to collectors. The default has none.
#[derive(Clone, Debug, Default)]
pub struct OtlpConfig {
    /// Attributes that tell the collector which node sends, such as `service.name`.
    pub resource: Vec<(String, String)>,
    pub traces: Option<(OtlpTarget, OtlpBatches, Sampling)>,
    /// With the time between two exports.
    pub metrics: Option<(OtlpTarget, Duration)>,
    pub access_log: Option<(OtlpTarget, OtlpBatches)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OtlpSignal {
    Traces,
    Metrics,
    Logs,
}

impl OtlpSignal {
    pub fn name(self) -> &'static str {
        match self {
            Self::Traces => "traces",
            Self::Metrics => "metrics",
            Self::Logs => "logs",
        }
    }
}

/// The collector of one signal.
#[derive(Clone)]
pub struct OtlpTarget {
    pub signal: OtlpSignal,
    /// The URL of the collector, with the path that the signal has over HTTP. It may have a password.
    pub endpoint: Uri,
    pub protocol: OtlpProtocol,
    /// Sent with every request. Their values are marked as sensitive.
    pub headers: Vec<(HeaderName, HeaderValue)>,
    pub gzip: bool,
    /// Certificates of the authorities that may have signed the collector's, in PEM. None: those of all
    /// outgoing requests.
    pub certificate: Option<PathBuf>,
    /// For a collector that wants a certificate from its clients.
    pub identity: Option<TlsFiles>,
    /// How long the collector may take for one answer.
    pub try_max: Duration,
    /// How long a request is sent again before it is dropped.
    pub export_max: Duration,
}

impl fmt::Debug for OtlpTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OtlpTarget")
            .field("signal", &self.signal)
            .field("endpoint", &crate::url::shown(&self.endpoint))
            .field("protocol", &self.protocol)
            .finish_non_exhaustive()
    }
}

/// How spans or log records wait for their export.
#[derive(Clone, Copy, Debug)]
pub struct OtlpBatches {
    pub queued_max: usize,
    pub per_export: usize,
    pub collected_for: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OtlpProtocol {
    Grpc,
    /// Protobuf over HTTP/1.1.
    Http,
}

#[derive(Debug)]
pub(super) struct BadVariable {
    pub(super) name: String,
    /// Half a sentence.
    pub(super) reason: String,
}

/// The variables of this process.
struct Variables<'a>(&'a dyn Fn(&str) -> Option<OsString>);

/// `configured` is the collector of Stead's own settings, which comes before that of the variables.
pub(super) fn resolve(
    configured: Option<Uri>,
    environment: &dyn Fn(&str) -> Option<OsString>,
) -> Result<OtlpConfig, BadVariable> {
    let variables = Variables(environment);
    let mut config = OtlpConfig::default();
    if variables.read("OTEL_SDK_DISABLED", switch)?.unwrap_or(false) {
        return Ok(config);
    }
    let target = |signal| target(signal, configured.as_ref(), &variables);
    if let Some(target) = target(OtlpSignal::Traces)? {
        let batches = batches("OTEL_BSP", limits::SPANS_COLLECTED_FOR, &variables)?;
        config.traces = Some((target, batches, sampling(&variables)?));
    }
    if let Some(target) = target(OtlpSignal::Metrics)? {
        variables.read("OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE", cumulative)?;
        let every = variables.read("OTEL_METRIC_EXPORT_INTERVAL", millis)?;
        config.metrics = Some((target, every.unwrap_or(limits::METRICS_EXPORTED_EVERY)));
    }
    if let Some(target) = target(OtlpSignal::Logs)? {
        let batches = batches("OTEL_BLRP", limits::LOG_RECORDS_COLLECTED_FOR, &variables)?;
        config.access_log = Some((target, batches));
    }
    if config.traces.is_some() || config.metrics.is_some() || config.access_log.is_some() {
        config.resource = resource(&variables)?;
    }
    Ok(config)
}

/// None if the signal has no collector, or is turned off.
fn target(
    signal: OtlpSignal,
    configured: Option<&Uri>,
    variables: &Variables<'_>,
) -> Result<Option<OtlpTarget>, BadVariable> {
    let name = signal.name().to_ascii_uppercase();
    let read_endpoint = |variable: &str| {
        let Some(text) = variables.read(variable, |text| Ok(text.to_owned()))? else {
            return Ok(None);
        };
        let parsed = url(&with_scheme(text, &name, variables)?);
        parsed.map(Some).map_err(|reason| BadVariable { name: variable.to_owned(), reason })
    };
    let own = read_endpoint(&format!("OTEL_EXPORTER_OTLP_{name}_ENDPOINT"))?;
    // The access log costs every call something, so a collector for all signals does not turn it on.
    let by_default = signal != OtlpSignal::Logs || own.is_some();
    let endpoint = match (configured, own) {
        (Some(base), _) => below(base, signal),
        (None, Some(endpoint)) => endpoint,
        (None, None) => match read_endpoint("OTEL_EXPORTER_OTLP_ENDPOINT")? {
            Some(base) => below(&base, signal),
            None => return Ok(None),
        },
    };
    let is_on = variables.read(&format!("OTEL_{name}_EXPORTER"), |text| exporter(signal, text))?;
    if !is_on.unwrap_or(by_default) {
        return Ok(None);
    }
    let file = |setting| variables.of_exporter(&name, setting, |path| Ok(PathBuf::from(path)));
    let identity = match (file("CLIENT_CERTIFICATE")?, file("CLIENT_KEY")?) {
        (Some(certificate), Some(key)) => Some(TlsFiles { certificate, key }),
        (None, None) => None,
        _ => {
            return Err(BadVariable {
                name: "OTEL_EXPORTER_OTLP_CLIENT_KEY".into(),
                reason: "set it together with OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE".into(),
            });
        }
    };
    let export_max = match signal {
        OtlpSignal::Traces => "OTEL_BSP_EXPORT_TIMEOUT",
        OtlpSignal::Metrics => "OTEL_METRIC_EXPORT_TIMEOUT",
        OtlpSignal::Logs => "OTEL_BLRP_EXPORT_TIMEOUT",
    };
    Ok(Some(OtlpTarget {
        signal,
        endpoint,
        protocol: variables.of_exporter(&name, "PROTOCOL", protocol)?.unwrap_or(OtlpProtocol::Http),
        headers: variables.of_exporter(&name, "HEADERS", headers)?.unwrap_or_default(),
        gzip: variables.of_exporter(&name, "COMPRESSION", gzip)?.unwrap_or(false),
        certificate: file("CERTIFICATE")?,
        identity,
        try_max: variables
            .of_exporter(&name, "TIMEOUT", timeout)?
            .unwrap_or(limits::OTLP_EXPORT_TRY_MAX),
        export_max: variables.read(export_max, timeout)?.unwrap_or(limits::OTLP_EXPORT_MAX),
    }))
}

/// An endpoint of gRPC may be `host:port`. It has TLS then, unless the variable `INSECURE` says otherwise.
fn with_scheme(
    endpoint: String,
    signal: &str,
    variables: &Variables<'_>,
) -> Result<String, BadVariable> {
    if endpoint.contains("://")
        || variables.of_exporter(signal, "PROTOCOL", protocol)? != Some(OtlpProtocol::Grpc)
    {
        return Ok(endpoint);
    }
    let is_insecure = variables.of_exporter(signal, "INSECURE", switch)?.unwrap_or(false);
    Ok(format!("{}://{endpoint}", if is_insecure { "http" } else { "https" }))
}

fn batches(
    prefix: &str,
    delay: Duration,
    variables: &Variables<'_>,
) -> Result<OtlpBatches, BadVariable> {
    let queued_max = variables
        .read(&format!("{prefix}_MAX_QUEUE_SIZE"), count(limits::OTLP_QUEUED_MOST))?
        .unwrap_or(limits::OTLP_QUEUED_DEFAULT);
    let per_export = variables
        .read(&format!("{prefix}_MAX_EXPORT_BATCH_SIZE"), count(queued_max))?
        .unwrap_or(limits::OTLP_PER_EXPORT_DEFAULT.min(queued_max));
    let collected_for = variables.read(&format!("{prefix}_SCHEDULE_DELAY"), millis)?;
    Ok(OtlpBatches { queued_max, per_export, collected_for: collected_for.unwrap_or(delay) })
}

impl Variables<'_> {
    /// An empty variable counts as unset. The error of `parse` is half a sentence on what is wrong with the value.
    fn read<T>(
        &self,
        name: &str,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<Option<T>, BadVariable> {
        let Some(value) = (self.0)(name).filter(|value| !value.is_empty()) else {
            return Ok(None);
        };
        let text = value.to_str().ok_or_else(|| "the value is not valid UTF-8".to_owned());
        let parsed = text.and_then(|text| parse(text.trim()));
        parsed.map(Some).map_err(|reason| BadVariable { name: name.to_owned(), reason })
    }

    /// The variable for one signal, or else the one for everything that is exported.
    fn of_exporter<T>(
        &self,
        signal: &str,
        name: &str,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Result<Option<T>, BadVariable> {
        match self.read(&format!("OTEL_EXPORTER_OTLP_{signal}_{name}"), &parse)? {
            Some(value) => Ok(Some(value)),
            None => self.read(&format!("OTEL_EXPORTER_OTLP_{name}"), &parse),
        }
    }
}

fn sampling(variables: &Variables<'_>) -> Result<Sampling, BadVariable> {
    let sampler = variables.read("OTEL_TRACES_SAMPLER", |text| {
        let name = text.to_ascii_lowercase();
        let (base, follows_callers) = match name.strip_prefix("parentbased_") {
            Some(base) => (base, true),
            None => (name.as_str(), false),
        };
        let ratio = match base {
            "always_on" => Some(1.0),
            "always_off" => Some(0.0),
            "traceidratio" => None,
            _ => {
                return Err(format!(
                    "{text:?} is no sampler; use always_on, always_off or traceidratio, or one of them after \
                     parentbased_"
                ));
            }
        };
        Ok((ratio, follows_callers))
    })?;
    let (ratio, follows_callers) = sampler.unwrap_or((Some(1.0), true));
    let ratio = match ratio {
        Some(ratio) => ratio,
        None => variables.read("OTEL_TRACES_SAMPLER_ARG", share)?.unwrap_or(1.0),
    };
    Ok(Sampling { ratio, follows_callers })
}

fn resource(variables: &Variables<'_>) -> Result<Vec<(String, String)>, BadVariable> {
    let mut resource = variables.read("OTEL_RESOURCE_ATTRIBUTES", pairs)?.unwrap_or_default();
    if let Some(name) = variables.read("OTEL_SERVICE_NAME", |name| Ok(name.to_owned()))? {
        resource.retain(|(key, _)| key != "service.name");
        resource.push(("service.name".into(), name));
    }
    for (key, value) in [("service.name", "stead"), ("service.version", env!("CARGO_PKG_VERSION"))]
    {
        if resource.iter().all(|(known, _)| known != key) {
            resource.push((key.into(), value.into()));
        }
    }
    Ok(resource)
}

/// The URL for a signal at a collector.
fn below(base: &Uri, signal: OtlpSignal) -> Uri {
    let path = base.path().trim_end_matches('/');
    let mut parts = base.clone().into_parts();
    let query = base.query().map(|query| format!("?{query}")).unwrap_or_default();
    parts.path_and_query = format!("{path}/v1/{}{query}", signal.name()).parse().ok();
    Uri::from_parts(parts).unwrap_or_else(|_| base.clone())
}

pub(super) fn url(text: &str) -> Result<Uri, String> {
    crate::url::parse(text)
        .map_err(|reason| format!("{reason}; write a collector like http://localhost:4318"))
}

fn switch(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "true" => Ok(true),
        "false" => Ok(false),
        _ => Err(format!("expected true or false, found {text:?}")),
    }
}

/// Whether the list of exporters has OTLP.
fn exporter(signal: OtlpSignal, text: &str) -> Result<bool, String> {
    text.to_ascii_lowercase().split(',').try_fold(false, |is_on, name| match name.trim() {
        "otlp" => Ok(true),
        "none" => Ok(is_on),
        // The admin port always serves these.
        "prometheus" if signal == OtlpSignal::Metrics => Ok(is_on),
        name => Err(format!("{name:?} is no exporter that Stead has; use otlp or none")),
    })
}

fn cumulative(text: &str) -> Result<(), String> {
    match text.eq_ignore_ascii_case("cumulative") {
        true => Ok(()),
        false => Err(format!(
            "{text:?} is not supported; use cumulative, and the collector's processor cumulativetodelta"
        )),
    }
}

fn protocol(text: &str) -> Result<OtlpProtocol, String> {
    match text.to_ascii_lowercase().as_str() {
        "grpc" => Ok(OtlpProtocol::Grpc),
        "http/protobuf" => Ok(OtlpProtocol::Http),
        _ => Err(format!("{text:?} is not supported; use grpc or http/protobuf")),
    }
}

fn gzip(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "gzip" => Ok(true),
        "none" => Ok(false),
        _ => Err(format!("{text:?} is not supported; use gzip or none")),
    }
}

fn millis(text: &str) -> Result<Duration, String> {
    let most = limits::OTLP_TIMES_MAX;
    let time = text.parse().ok().map(Duration::from_millis);
    time.filter(|time| !time.is_zero() && *time <= most).ok_or_else(|| {
        format!("{text:?} is no number of milliseconds from 1 to {}", most.as_millis())
    })
}

/// 0 stands for no limit, which is the longest time here.
fn timeout(text: &str) -> Result<Duration, String> {
    if text == "0" { Ok(limits::OTLP_TIMES_MAX) } else { millis(text) }
}

fn count(most: usize) -> impl Fn(&str) -> Result<usize, String> {
    move |text| {
        let count = text.parse().ok().filter(|count| (1..=most).contains(count));
        count.ok_or_else(|| format!("{text:?} is no number from 1 to {most}"))
    }
}

fn share(text: &str) -> Result<f64, String> {
    let share = text.parse().ok().filter(|share| (0.0..=1.0).contains(share));
    share.ok_or_else(|| format!("{text:?} is no number from 0 to 1"))
}

/// Reads `key=value,key=value`, in which other characters are percent-encoded.
fn pairs(text: &str) -> Result<Vec<(String, String)>, String> {
    let pair = |item: &str| {
        let (key, value) = item.split_once('=').filter(|(key, _)| !key.trim().is_empty())?;
        let decoded = |text: &str| {
            percent_decode_str(text.trim()).decode_utf8().ok().map(|text| text.into_owned())
        };
        Some((decoded(key)?, decoded(value)?))
    };
    let items = text.split(',').filter(|item| !item.trim().is_empty());
    // Values may be secrets, so none is shown.
    let wrong = || "expected key=value, several with commas between them".to_owned();
    items.map(|item| pair(item).ok_or_else(wrong)).collect()
}

fn headers(text: &str) -> Result<Vec<(HeaderName, HeaderValue)>, String> {
    let header = |(number, (name, value)): (usize, (String, String))| {
        let header =
            HeaderName::try_from(&name).ok().zip(HeaderValue::from_bytes(value.as_bytes()).ok());
        // Of `authorization: Basic c2VjcmV0==`, the secret would be a part of the name.
        let (name, mut value) = header.ok_or_else(|| {
            format!("entry {number} is no valid header; write it like authorization=Bearer%20KEY")
        })?;
        value.set_sensitive(true);
        Ok((name, value))
    };
    (1..).zip(pairs(text)?).map(header).collect()
}

#[cfg(test)]
mod tests;
