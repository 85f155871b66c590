use super::*;

const FILE: &str = r#"secrets = ["STRIPE_KEY"]

[settings]
CURRENCY = "€"
RETRIES = 3
LOCALE = "sk-SK"

[stages.dev]
allow = "localhost:9000"
settings.PAYMENT_URL = "http://localhost:9000"

[stages.production]
allow = ["api.stripe.com"]

[stages.production.settings]
PAYMENT_URL = "https://api.stripe.com"
RETRIES = "5"

[stages.test]
"#;

fn read(name: &str, bytes: &[u8]) -> Result<Option<ProjectFile>, String> {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join(name), bytes).unwrap();
    ProjectFile::read(dir.path())
}

fn refused(text: &str) -> String {
    let error = read(PROJECT_FILE, text.as_bytes()).unwrap_err();
    assert!(error.contains(PROJECT_FILE), "{error}");
    error
}

#[test]
fn commas_separate_as_in_a_flag() {
    let grants = |text: &str| read(PROJECT_FILE, text.as_bytes()).unwrap().unwrap().common;
    assert_eq!(
        grants("allow = 'a.test,b.test'\nsecrets = ['A, B']\ntopics = 'a,b'"),
        grants("allow = ['a.test', 'b.test']\nsecrets = ['A', 'B']\ntopics = ['a', 'b']")
    );
}

#[test]
fn a_stage_adds_to_what_is_common_however_the_file_is_saved() {
    let windows = format!("\u{feff}{}", FILE.replace('\n', "\r\n"));
    let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [FILE.as_bytes(), windows.as_bytes(), &utf16] {
        let file = read(PROJECT_FILE, bytes).unwrap().unwrap();
        let production = [
            "http=https://api.stripe.com",
            "secret=STRIPE_KEY",
            "setting=CURRENCY=€",
            "setting=LOCALE=sk-SK",
            "setting=PAYMENT_URL=https://api.stripe.com",
            "setting=RETRIES=5",
        ];
        assert_eq!(file.stages["production"].texts().collect::<Vec<_>>(), production);
        assert_eq!(file.stages["dev"].origins[0].to_string(), "http://localhost:9000");
        assert_eq!(file.stages["test"], file.common);
    }
}

#[test]
fn a_mistake_is_named() {
    for (text, told) in [
        ("secret = []", "no key secret; did you mean secrets?"),
        ("[stage.production]", "did you mean stages?"),
        ("[stages.dev]\nalow = []", "no key stages.dev.alow; did you mean allow?"),
        ("[stages]\nallow = []", "stages.allow is no stage"),
        ("[settings]\nA = \"1\"\nallow = \"a.test\"", "move that line above"),
        ("[settings.production]\nA = \"1\"", "[stages.NAME.settings]"),
        ("settings.RATE = 1.10", "RATE is no text"),
        ("settings.TEXT = \"a\\nb\"", "line break"),
        ("allow = [\"a.test/v1\"]", "has a path"),
        ("allow = []\n\nsecrets = [A]", "line 3 is not TOML"),
        (&FILE.replace("PAYMENT_URL = \"https", "PAYMENT_ULR = \"https"), "but PAYMENT_URL"),
        (&FILE.replace("RETRIES = \"5\"", "RETRYS = \"5\""), "has the setting RETRYS"),
    ] {
        let error = refused(text);
        assert!(error.contains(told), "{error}");
    }
    assert!(refused(&"#".repeat(PROJECT_FILE_BYTES_MAX + 1)).contains("cannot be read"));
}

#[test]
fn the_value_of_a_secret_is_refused_and_not_repeated() {
    for text in [
        "[secrets]\nKEY = \"hunter2\"",
        "secrets = [\"KEY=hunter2\"]",
        "secrets = [{ KEY = \"hunter2\" }]",
        "secrets = [\"sk_live_hunter2hunter2hunter2\"]",
        "settings.STRIPE = \"sk_live_hunter2hunter2hunter2\"",
        "settings.SMTP_PASSWORD = \"hunter2\"",
        "settings.DATABASE = \"postgres://ada:hunter2@db/shop\"",
        "secrets = [\"KEY\"]\n[stages.dev.settings]\nKEY = \"hunter2\"",
    ] {
        let error = refused(text);
        assert!(error.contains("stead secret set") && !error.contains("hunter2"), "{error}");
    }
    assert!(!refused("KEY = hunter2").contains("hunter2"));
}

#[test]
fn the_configuration_of_a_node_is_another_file() {
    assert!(read("stead.toml", b"listen = \"127.0.0.1:1\"").unwrap().is_none());
    let error = read("stead.toml", FILE.as_bytes()).unwrap_err();
    assert!(error.ends_with("they belong in stead.project.toml"), "{error}");
}
