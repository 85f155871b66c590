//! Names that only a running host shows: metrics, routes without a .proto, and the fields of `--format json`.

use serde_json::Value;

use super::Surface;
use crate::cli::run;
use crate::host::Host;
use crate::releases::Build;

/// Commands that change nothing that the script has stored. A release need not have all of them.
const COMMANDS: [(&str, &str); 16] = [
    ("check", "MODULE"),
    ("cluster status", ""),
    ("consumers list", ""),
    ("dead-letters list", ""),
    ("deploy", "MODULE --plan"),
    ("entity diff", "tck-model long"),
    ("entity events", "tck-model long"),
    ("entity get", "tck-model failed"),
    ("entity get", "tck-two crashed"),
    ("entity get", "tck-two patient"),
    ("entity list", ""),
    ("entity passivate", "tck-model long"),
    ("entity state", "tck-model long"),
    ("secret list", ""),
    ("services", ""),
    ("versions", ""),
];
const ADMIN_ROUTES: [&str; 4] = ["/", "/live", "/ready", "/metrics"];
const SERVICE_ROUTES: [&str; 1] = ["/openapi.json"];
/// Metrics whose results are words of the host. The script leads to the same ones each time.
const WITH_RESULTS: [&str; 1] = ["stead_effects"];

/// The fields that these commands print, with these arguments.
pub async fn of_commands(build: &Build, host: &Host, commands: &[(&str, &str)]) -> Surface {
    let mut names = Surface::new();
    let module = || build.guest("checkout").expect("every release has it");
    for (command, arguments) in commands {
        let mut stead = build.command();
        stead.args(["--format", "json"]).args(command.split(' '));
        for argument in arguments.split_whitespace() {
            stead.arg(if argument == "MODULE" { module().as_os_str() } else { argument.as_ref() });
        }
        stead.env("STEAD_ADMIN_URL", host.admin.base()).env("STEAD_URL", host.services.base());
        let ended = run(&mut stead).await;
        if ended.code == 0 {
            fields(&format!("json stead {command} "), &ended.json(), &mut names);
        }
    }
    names
}

pub async fn of_host(build: &Build, host: &Host) -> Surface {
    let mut names = of_commands(build, host, &COMMANDS).await;
    for (port, paths) in [(&host.admin, &ADMIN_ROUTES[..]), (&host.services, &SERVICE_ROUTES)] {
        for path in paths {
            if port.get(path).await.status == 200 {
                names.insert(format!("route GET {path}"));
            }
        }
    }
    names
}

fn fields(path: &str, value: &Value, names: &mut Surface) {
    for item in value.as_array().into_iter().flatten() {
        fields(&format!("{path}[]"), item, names);
    }
    for (name, value) in value.as_object().into_iter().flatten() {
        let path = format!("{path}.{name}");
        // A function has chosen the fields in there.
        if name != "json" {
            fields(&path, value, names);
        }
        names.insert(path);
    }
}

pub async fn metrics(host: &Host) -> Surface {
    let (mut names, mut metric) = (Surface::new(), "");
    let text = host.metrics().await;
    for line in text.lines() {
        if let Some(declared) = line.strip_prefix("# TYPE ") {
            metric = declared.split(' ').next().unwrap_or_default();
            names.insert(format!("metric {metric}"));
        }
        let labels = line.split(['{', '}']).nth(1).filter(|_| !line.starts_with('#'));
        for (label, value) in
            labels.into_iter().flat_map(|it| it.split(',')).filter_map(|it| it.split_once('='))
        {
            if label != "le" {
                names.insert(format!("label {metric} {label}"));
            }
            if WITH_RESULTS.contains(&metric) {
                names.insert(format!("label {metric} {label}={value}"));
            }
        }
    }
    names
}
