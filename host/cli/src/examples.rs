//! Calls to try on a new service, as commands to copy.

mod request;
#[cfg(test)]
mod tests;

use std::path::Path;

use http::Uri;
use prost_reflect::{DescriptorPool, MessageDescriptor};
use stead_proto::admin::v1 as api;

use crate::admin::{AdminApi, AdminConnection};
use crate::args::{AdminPort, ServicesUrl};
use crate::examples::request::{ExampleFields, ExampleRequest};
use crate::token_signer::TokenSigner;
use stead_common::text::{printable_json, shell_word};
use stead_registry::{Access, Kind};

const SERVICES_SHOWN_MAX: usize = 3;
/// What commands take without a flag and a variable.
const USUAL_URL: &str = "http://127.0.0.1:7832";
const USUAL_ADMIN_URL: &str = "http://127.0.0.1:7833";
const USUAL_CA: &str = stead_common::os::TRUSTED_CERTIFICATES;

/// The services port that the commands call.
pub struct CallTarget {
    pub url: String,
    /// The certificates to trust, if they are not those of the machine.
    ca: Option<String>,
    /// Where `stead call` goes without `--url`.
    implied_url: String,
    tokens: ExampleTokens,
}

/// Which commands carry a token.
pub enum ExampleTokens {
    /// Those of methods with a rule have `$TOKEN`.
    ForRules,
    /// All have `$TOKEN`.
    ForAll,
    /// Those of methods with a rule have a token that fits it.
    Signed(TokenSigner),
}

impl CallTarget {
    pub fn at(url: &str) -> Self {
        let implied_url = std::env::var("STEAD_URL").unwrap_or_else(|_| USUAL_URL.into());
        Self {
            url: url.trim_end_matches('/').into(),
            ca: None,
            implied_url,
            tokens: ExampleTokens::ForRules,
        }
    }

    pub fn with_tokens(self, tokens: ExampleTokens) -> Self {
        Self { tokens, ..self }
    }

    /// The end of a command, for curl and `stead call` alike.
    fn authorization(&self, request: &ExampleRequest) -> String {
        let token = match (&self.tokens, &request.claims) {
            (ExampleTokens::Signed(signer), Some(claims)) => signer.token(claims).ok(),
            (ExampleTokens::ForAll, _) | (_, Some(_)) => Some("$TOKEN".to_owned()),
            (_, None) => None,
        };
        token.map(|token| format!(" -H \"authorization: Bearer {token}\"")).unwrap_or_default()
    }

    /// For commands that may be typed in another terminal, which has other variables.
    pub fn from_any_shell(url: &str) -> Self {
        let mut target = Self::at(url);
        if target.implied_url.trim_end_matches('/') != USUAL_URL {
            target.implied_url.clear();
        }
        target
    }

    /// Asks the host for its services port if the user has named only its admin port.
    pub async fn of(admin: &mut AdminConnection, port: &AdminPort, named: &ServicesUrl) -> Self {
        let mut url = named.url.clone();
        if url == USUAL_URL
            && port.admin_url != USUAL_ADMIN_URL
            && let Ok(node) = admin.call(AdminApi::get_node, api::GetNodeRequest {}).await
        {
            url = beside(&node.services_url, &port.admin_url).unwrap_or(url);
        }
        let has_ca = url.starts_with("https:") && port.trusted.ca != Path::new(USUAL_CA);
        Self { ca: has_ca.then(|| port.trusted.ca.to_string_lossy().into()), ..Self::at(&url) }
    }

    fn stead_call(
        &self,
        service: &api::Service,
        method: &api::Method,
        request: &ExampleRequest,
    ) -> String {
        let name = format!("{}/{}", service.name, method.name);
        let json = request.json.to_string();
        let json = printable_json(&json);
        let mut words = vec!["stead", "call"];
        if self.url != self.implied_url.trim_end_matches('/') {
            words.extend(["--url", &self.url]);
        }
        words.extend(self.ca.iter().flat_map(|ca| ["--ca", ca]));
        words.extend([&*name, &*json]);
        command(&words) + &self.authorization(request)
    }

    /// None if the method has no route that curl can call.
    fn curl(&self, method: &api::Method, request: &ExampleRequest) -> Option<String> {
        let route = request.route.as_ref().filter(|_| !method.client_streams)?;
        let url = format!("{}{}", self.url, route.target);
        let body = route.body.as_ref().map(|body| printable_json(&body.to_string()).into_owned());
        let mut words = vec!["curl"];
        words.extend(method.server_streams.then_some("-N"));
        words.extend(route.target.contains(['[', ']']).then_some("--globoff"));
        words.extend(self.ca.iter().flat_map(|ca| ["--cacert", ca]));
        // With a body, curl sends a POST by itself.
        match (&*route.method, body.is_some()) {
            ("*", _) | ("GET", false) | ("POST", true) => {}
            ("HEAD", false) => words.push("--head"),
            (verb, _) => words.extend(["-X", verb]),
        }
        words.push(&url);
        words.extend(
            body.iter().flat_map(|body| ["-H", "content-type: application/json", "-d", body]),
        );
        Some(command(&words) + &self.authorization(request))
    }
}

/// The command that points a shell's `stead` at a host. None if it finds the host without.
pub fn export(url: &str, admin_url: &str) -> Option<String> {
    let (services, admin) = (shell_word(url), shell_word(admin_url));
    ((url, admin_url) != (USUAL_URL, USUAL_ADMIN_URL))
        .then(|| format!("export STEAD_URL={services} STEAD_ADMIN_URL={admin}"))
}

/// The host's own URL for its services port, with the name by which its admin port was reached.
fn beside(services_url: &str, admin_url: &str) -> Option<String> {
    let (services, admin): (Uri, Uri) = (services_url.parse().ok()?, admin_url.parse().ok()?);
    Some(match services.host()? {
        "127.0.0.1" | "[::1]" if admin.host()? != "127.0.0.1" => {
            format!("{}://{}:{}", services.scheme()?, admin.host()?, services.port()?)
        }
        _ => services_url.to_owned(),
    })
}

fn command(words: &[&str]) -> String {
    words.iter().map(|word| shell_word(word)).collect::<Vec<_>>().join(" ")
}

/// Chooses the commands for a service.
pub type ChooseCalls = fn(&api::Service, &DescriptorPool, &CallTarget) -> Vec<String>;

/// The commands for the first services that clients can call. A service whose descriptors the host does not give has none.
pub async fn calls(
    admin: &mut AdminConnection,
    services: &[api::Service],
    target: &CallTarget,
    choose: ChooseCalls,
) -> Vec<String> {
    let open = services.iter().filter(|service| service.methods.iter().any(is_for_clients));
    let mut commands = Vec::new();
    for service in open.take(SERVICES_SHOWN_MAX) {
        let request = api::GetDescriptorsRequest { service: service.name.clone() };
        let modules = admin.call(AdminApi::get_descriptors, request).await.map(|it| it.modules);
        for module in modules.unwrap_or_default() {
            if let Ok(pool) = stead_registry::descriptor::read(&module.file_descriptor_set) {
                commands.extend(choose(service, &pool, target));
            }
        }
    }
    commands
}

pub fn is_for_clients(method: &api::Method) -> bool {
    !method.internal && !method.consumes
}

/// One call with `stead call`, and the same with curl if the method has an HTTP path.
pub fn first_call(service: &api::Service, pool: &DescriptorPool, to: &CallTarget) -> Vec<String> {
    // A method that only reads is safe to try.
    let (method, fields) = match (choose(service, pool, true), choose(service, pool, false)) {
        (Some(reader), _) => (reader, ExampleFields::Keys),
        (None, Some(writer)) => (writer, ExampleFields::All),
        (None, None) => return Vec::new(),
    };
    let Some(request) = example(service, method, pool, fields) else { return Vec::new() };
    let call = to.stead_call(service, method, &request);
    std::iter::once(call).chain(to.curl(method, &request)).collect()
}

/// A call that writes and one that reads, with curl where that can make it.
pub fn write_and_read(
    service: &api::Service,
    pool: &DescriptorPool,
    to: &CallTarget,
) -> Vec<String> {
    let call = |(reads, fields)| {
        let method = choose(service, pool, reads)?;
        let request = example(service, method, pool, fields)?;
        Some(to.curl(method, &request).unwrap_or_else(|| to.stead_call(service, method, &request)))
    };
    [(false, ExampleFields::All), (true, ExampleFields::Keys)]
        .into_iter()
        .filter_map(call)
        .collect()
}

/// A method for clients that only reads, or one that does not. One that streams is the last choice, because it may never end.
/// The start of a workflow is the first.
fn choose<'a>(
    service: &'a api::Service,
    pool: &DescriptorPool,
    reads: bool,
) -> Option<&'a api::Method> {
    let workflow =
        pool.get_service_by_name(&service.name).filter(|_| service.kind == Kind::Workflow.name());
    let start = workflow.as_ref().and_then(stead_registry::descriptor::start_of_workflow);
    let rank = |it: &&api::Method| {
        (
            it.client_streams || it.server_streams,
            start.as_ref().is_none_or(|start| start.name() != it.name),
        )
    };
    let is_wanted = |method: &&api::Method| {
        is_for_clients(method) && reads == method.http.iter().any(|binding| binding.method == "GET")
    };
    service.methods.iter().filter(is_wanted).min_by_key(rank)
}

fn example(
    service: &api::Service,
    method: &api::Method,
    pool: &DescriptorPool,
    fields: ExampleFields,
) -> Option<ExampleRequest> {
    let input: MessageDescriptor = pool.get_message_by_name(&method.input_type)?;
    let reader = method.http.iter().find(|binding| binding.method == "GET");
    let described = pool.get_service_by_name(&service.name);
    let described = described.and_then(|it| it.methods().find(|it| it.name() == method.name));
    let access = described.as_ref().map(Access::of);
    Some(ExampleRequest::new(&input, reader.or(method.http.first()), fields, access.as_ref()))
}
