use std::ffi::OsString;

use super::*;

fn resolve(
    overrides: Overrides,
    environment: &[(&str, &str)],
    file: &str,
) -> Result<Config, ConfigError> {
    let environment = |name: &str| {
        environment.iter().find(|(key, _)| *key == name).map(|(_, text)| OsString::from(text))
    };
    let file = (Path::new("/etc/stead/stead.toml"), file);
    Config::from_layers(&Layers::new(overrides.flags, &environment, Some(file))?)
}

fn flag(name: &str, value: &str) -> Overrides {
    Overrides { flags: [(name.into(), value.into())].into(), ..Overrides::default() }
}

fn refusal(overrides: Overrides, environment: &[(&str, &str)], file: &str) -> String {
    resolve(overrides, environment, file).unwrap_err().to_string()
}

#[test]
fn without_settings_the_defaults_apply() {
    let config = resolve(Overrides::default(), &[], "").unwrap();
    assert_eq!(config.listen.to_string(), "127.0.0.1:7832");
    assert_eq!(config.admin.to_string(), "127.0.0.1:7833");
    assert_eq!(config.data_dir, Path::new("stead-data"));
    assert_eq!(config.hot_entities_max, limits::HOT_ENTITIES_DEFAULT);
}

#[test]
fn flags_win_over_environment_over_file() {
    let file = "listen = '127.0.0.1:1'\nadmin = '127.0.0.1:2'\ndata = 'here'";
    let environment = [("STEAD_LISTEN", "127.0.0.1:3"), ("STEAD_ADMIN", "127.0.0.1:4")];
    let overrides = flag("listen", "127.0.0.1:5");
    let config = resolve(overrides, &environment, file).unwrap();
    assert_eq!(config.listen.port(), 5);
    assert_eq!(config.admin.port(), 4);
    assert_eq!(config.data_dir, Path::new("/etc/stead/here"));
}

#[test]
fn an_empty_variable_counts_as_unset() {
    let config =
        resolve(Overrides::default(), &[("STEAD_ADMIN_TOKEN", ""), ("STEAD_DATA", "")], "");
    let config = config.unwrap();
    assert_eq!(config.admin_tokens, []);
    assert_eq!(config.data_dir, Path::new("stead-data"));
}

#[test]
fn reads_bytes_and_durations_as_texts_or_numbers() {
    let file = "[hot]\nmemory = '512MiB'\nentities = 5000\n[cors]\nmax_age = '10m'";
    let config = resolve(Overrides::default(), &[], file).unwrap();
    assert_eq!(config.hot_bytes_max, 512 * limits::MIB);
    assert_eq!(config.hot_entities_max, 5000);
    assert_eq!(config.cors.max_age_seconds, 600);
    let environment = [("STEAD_HOT_MEMORY", "2TiB")];
    let config = resolve(Overrides::default(), &environment, file).unwrap();
    assert_eq!(config.hot_bytes_max, 2 * 1024 * 1024 * limits::MIB);

    let environment = [("STEAD_HOT_MEMORY", "536870912"), ("STEAD_HOT_ENTITIES", "7")];
    let config = resolve(Overrides::default(), &environment, "").unwrap();
    assert_eq!(config.hot_bytes_max, 512 * limits::MIB);
    assert_eq!(config.hot_entities_max, 7);
}

#[test]
fn the_time_until_a_purge_needs_a_unit() {
    for (environment, file) in [(&[("STEAD_PURGE_AFTER", "7")][..], ""), (&[], "purge_after = 7")] {
        let text = refusal(Overrides::default(), environment, file);
        assert!(text.contains("7 has no unit; write it like 7d or 7s"), "{text}");
    }
    for (file, seconds) in [("purge_after = 0", 0), ("purge_after = '2h'", 7_200)] {
        let config = resolve(Overrides::default(), &[], file).unwrap();
        assert_eq!(config.purge_after.as_secs(), seconds);
    }
}

#[test]
fn an_unknown_key_is_refused_by_name() {
    let text = refusal(Overrides::default(), &[], "listn = '127.0.0.1:1'");
    assert!(text.starts_with("/etc/stead/stead.toml has an unknown key `listn`; the keys are"));
    let text = refusal(Overrides::default(), &[], "[tls]\ncert = 'a.pem'");
    assert!(text.contains("unknown key `tls.cert`"), "{text}");
    let text = refusal(Overrides::default(), &[], "[tls.certificate]\npath = 'a.pem'");
    assert!(text.contains("key `tls.certificate`"), "{text}");
}

#[test]
fn a_wrong_type_names_file_and_key() {
    let text = refusal(Overrides::default(), &[], "listen = 7832");
    assert!(text.starts_with("/etc/stead/stead.toml, key `listen`: "), "{text}");
    let text = refusal(Overrides::default(), &[], "[hot]\nentities = true");
    assert!(text.starts_with("/etc/stead/stead.toml, key `hot.entities`: "), "{text}");
}

#[test]
fn broken_toml_names_the_file_and_the_line() {
    let text = refusal(Overrides::default(), &[], "listen = '127.0.0.1:1'\nadmin = [");
    assert!(text.starts_with("/etc/stead/stead.toml is not valid TOML: "), "{text}");
    assert!(text.contains("line 2"), "{text}");
}

#[test]
fn a_bad_value_names_its_flag_or_variable() {
    let overrides = flag("listen", "nowhere");
    let text = refusal(overrides, &[], "");
    assert!(text.starts_with("--listen: \"nowhere\" is not an address"), "{text}");
    let text = refusal(Overrides::default(), &[("STEAD_HOT_MEMORY", "4 apples")], "");
    assert!(text.starts_with("STEAD_HOT_MEMORY: \"4 apples\" is not a size"), "{text}");
    let text = refusal(Overrides::default(), &[("STEAD_LOG_FORMAT", "xml")], "");
    assert!(text.starts_with("STEAD_LOG_FORMAT: "), "{text}");
}

#[test]
fn an_admin_address_beyond_loopback_needs_a_token() {
    let open = [("STEAD_ADMIN", "0.0.0.0:7833")];
    let text = refusal(Overrides::default(), &open, "");
    assert!(text.starts_with("STEAD_ADMIN: the admin address 0.0.0.0:7833"), "{text}");
    assert!(text.contains("STEAD_ADMIN_TOKEN"), "{text}");
    let locked = [("STEAD_ADMIN", "0.0.0.0:7833"), ("STEAD_ADMIN_TOKEN", "s3cret")];
    assert!(resolve(Overrides::default(), &locked, "").is_ok());
}

#[test]
fn tls_needs_both_files() {
    let text = refusal(Overrides::default(), &[("STEAD_TLS_KEY", "key.pem")], "");
    assert!(text.starts_with("tls.certificate is not set, but STEAD_TLS_KEY is"), "{text}");
}

#[test]
fn the_two_ports_must_differ() {
    let text = refusal(Overrides::default(), &[], "listen = '127.0.0.1:7833'");
    assert!(text.contains("cannot both listen on 127.0.0.1:7833"), "{text}");
    for all in ["0.0.0.0:7833", "[::]:7833"] {
        let text = refusal(Overrides::default(), &[], &format!("listen = '{all}'"));
        assert!(text.contains(&format!("cannot both listen on {all}")), "{text}");
    }
    for file in [
        "listen = '127.0.0.1:0'\nadmin = '127.0.0.1:0'",
        "listen = '0.0.0.0:7832'",
        "listen = '[::1]:7833'",
    ] {
        assert!(resolve(Overrides::default(), &[], file).is_ok(), "{file}");
    }
}

#[test]
fn a_token_is_never_printed() {
    let config = resolve(Overrides::default(), &[("STEAD_ADMIN_TOKEN", "s3cret")], "").unwrap();
    assert!(!format!("{config:?}").contains("s3cret"));
    let text = refusal(Overrides::default(), &[("STEAD_ADMIN_TOKEN", "s3crét")], "");
    assert!(text.starts_with("STEAD_ADMIN_TOKEN: ") && !text.contains("s3cr"), "{text}");
}

fn jwt(environment: &[(&str, &str)], file: &str) -> JwtConfig {
    resolve(Overrides::default(), environment, file).unwrap().jwt.unwrap()
}

#[test]
fn an_empty_rule_for_tokens_is_refused_wherever_it_comes_from() {
    let keys = ("STEAD_JWT_KEYS", "keys.pem");
    for name in ["issuer", "audience"] {
        let variable = format!("STEAD_JWT_{}", name.to_uppercase());
        for empty in ["", " ", ","] {
            let text = refusal(flag(&format!("jwt_{name}"), empty), &[keys], "");
            assert!(text.starts_with(&format!("--jwt-{name}: it is empty")), "{text}");
            let text = refusal(Overrides::default(), &[keys, (&variable, empty)], "");
            assert!(text.starts_with(&format!("{variable}: it is empty")), "{text}");
        }
        for empty in ["''", "[]", "['shop', '']"] {
            let text = refusal(Overrides::default(), &[keys], &format!("jwt.{name} = {empty}"));
            assert!(text.contains(&format!("key `jwt.{name}`: it is empty")), "{text}");
        }
        // These switch nothing off.
        assert!(resolve(Overrides::default(), &[(&variable, "")], "").unwrap().jwt.is_none());
    }
    let text = refusal(Overrides::default(), &[("STEAD_JWT_KEYS", "")], "");
    assert!(text.starts_with("STEAD_JWT_KEYS: it is empty"), "{text}");
    let config = jwt(&[keys, ("STEAD_JWT_AUDIENCE", "")], "jwt.audience = 'shop'");
    assert_eq!(config.audiences, ["shop"]);
}

#[test]
fn each_of_several_sources_of_keys_has_its_own_issuer() {
    let shown = |config: JwtConfig| -> Vec<String> {
        let providers = config.providers.iter();
        providers.map(|it| format!("{} {}", it.keys, it.issuers.join("+"))).collect()
    };
    let issuers = ("STEAD_JWT_ISSUER", "a,b");
    let one = jwt(&[("STEAD_JWT_KEYS", "https://ada:x,y@id.example/keys"), issuers], "");
    assert_eq!(shown(one), ["https://id.example/keys a+b"]);
    let two = jwt(&[("STEAD_JWT_KEYS", "a.pem,https://b.example/keys"), issuers], "");
    assert_eq!(shown(two), ["a.pem a", "https://b.example/keys b"]);
    let text = refusal(flag("jwt_keys", "https://b.example/keys, missing.pem"), &[], "");
    assert!(text.contains("there are 2 sources"), "{text}");
    let text = refusal(Overrides::default(), &[], "jwt.keys = ['a.pem', 'b.pem']");
    assert!(text.contains("name one issuer for each source"), "{text}");
}

#[test]
fn origins_and_hosts_are_kept_as_browsers_send_them_or_refused() {
    let typed = "https://Shop.example:443,HTTP://localhost:3000/,https://bücher.example";
    let config = resolve(flag("cors_allowed_origins", typed), &[], "").unwrap();
    let sent = ["https://shop.example", "http://localhost:3000", "https://xn--bcher-kva.example"];
    assert_eq!(config.cors.allowed_origins, sent);
    for never in [
        "https://*.shop.example",
        "https://.shop.example",
        "shop.example",
        "https://shop.example/app",
        "https://shop.example?a",
        "https://ada@shop.example",
        "https://shop.example:99999",
        "https://a.example https://b.example",
        "null",
    ] {
        let text = refusal(flag("cors_allowed_origins", never), &[], "");
        assert!(text.starts_with(&format!("--cors-allowed-origins: {never:?}")), "{text}");
    }
    let config = resolve(flag("allowed_hosts", "Bücher.example."), &[], "").unwrap();
    assert_eq!(config.allowed_hosts, ["xn--bcher-kva.example"]);
    for never in ["", "*.shop.example", "shop.example:80", "https://shop.example"] {
        assert!(refusal(flag("allowed_hosts", never), &[], "").starts_with("--allowed-hosts: "));
    }
}

#[test]
fn roles_of_the_admin_port_have_tokens_of_their_own() {
    let open = ("STEAD_ADMIN", "0.0.0.0:7833");
    let config = resolve(Overrides::default(), &[open, ("STEAD_ADMIN_READ_TOKEN", "r")], "");
    assert_eq!(config.unwrap().admin_tokens, [(AdminRole::Read, Secret::new("r"))]);
    let same = [("STEAD_ADMIN_READ_TOKEN", "t"), ("STEAD_ADMIN_TOKEN", "t")];
    let text = refusal(Overrides::default(), &same, "");
    assert!(text.starts_with("STEAD_ADMIN_READ_TOKEN: it is the same as STEAD_ADMIN_TOKEN"));
}

#[test]
fn no_error_repeats_a_key_that_is_in_the_wrong_place() {
    let secret = "swordfish-swordfish-swordfish-swordfish";
    let pem = format!("-----BEGIN PRIVATE KEY-----\n{secret}\n-----END PRIVATE KEY-----");
    let set = format!(r#"{{"keys":[{{"kty":"oct","k":"{secret}"}}]}}"#);
    let texts = [
        refusal(Overrides::default(), &[], &format!("admin_token = {secret}")),
        refusal(Overrides::default(), &[], &format!("cluster_key = \"{secret}")),
        refusal(Overrides::default(), &[("STEAD_JWT_KEYS", secret)], ""),
        refusal(Overrides::default(), &[("STEAD_JWT_KEYS", &set)], ""),
        refusal(Overrides::default(), &[("STEAD_JWT_KEYS", "https://ada:swordfish@")], ""),
        refusal(Overrides::default(), &[("STEAD_TLS_KEY", &pem)], ""),
        refusal(Overrides::default(), &[("STEAD_DATA", "postgres://ada:swordfish@db")], ""),
    ];
    for text in texts {
        assert!(!text.contains("swordfish"), "{text}");
    }
}

#[test]
fn commas_in_a_list_of_the_file_separate_as_in_a_flag() {
    let hosts = |overrides, file| resolve(overrides, &[], file).unwrap().allowed_hosts;
    assert_eq!(
        hosts(Overrides::default(), "allowed_hosts = ['a.example,b.example', ' c.example']"),
        hosts(flag("allowed_hosts", "a.example,b.example, c.example"), "")
    );
    assert!(refusal(Overrides::default(), &[], "allowed_hosts = ['']").contains("empty"));
}
