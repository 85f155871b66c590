//! Key files as providers hand them out, and as people save them.

use std::process::Command;

use tempfile::TempDir;

use super::*;

/// A directory with keys that `openssl` has made.
struct Workshop(TempDir);

impl Workshop {
    fn new() -> Self {
        let workshop = Self(tempfile::tempdir().unwrap());
        workshop.run(
            "openssl genrsa -out rsa.key 2048; openssl pkey -in rsa.key -pubout -out rsa.pem
             openssl ecparam -name P-256 -genkey -out ca.key; openssl pkey -in ca.key -pubout -out ca.pem
             openssl req -x509 -key ca.key -subj /CN=ca -out ca.crt
             openssl req -x509 -key rsa.key -CA ca.crt -CAkey ca.key -subj /CN=id -out rsa.crt
             grep -v -- ----- rsa.pem | tr -d '\\n' >bare; grep -v -- ----- rsa.crt | tr -d '\\n' >x5c
             openssl rsa -in rsa.key -noout -modulus | cut -d= -f2 | tr -d '\\n' >modulus",
        );
        let modulus = hex::decode(workshop.run("cat modulus")).unwrap();
        let set =
            |n: &[u8]| json!({ "keys": [{ "kty": "RSA", "n": BASE64.encode(n), "e": "AQAB" }] });
        for (name, text) in [
            ("n", BASE64.encode(&modulus)),
            ("set", set(&modulus).to_string()),
            ("padded", set(&[&[0], &modulus[..]].concat()).to_string()),
        ] {
            std::fs::write(workshop.0.path().join(name), text).unwrap();
        }
        workshop
    }

    fn run(&self, script: &str) -> Vec<u8> {
        stead_test_fixtures::program("openssl");
        let done = Command::new("sh").args(["-ec", script]).current_dir(&self.0).output().unwrap();
        assert!(done.status.success(), "{script}: {}", String::from_utf8_lossy(&done.stderr));
        done.stdout
    }

    /// Writes what a script prints to the file of keys.
    fn save(&self, script: &str) -> Vec<u8> {
        self.run(&format!("({script}) >keys; cat keys"))
    }

    async fn open(&self) -> Result<TokenVerifier, String> {
        open(&[(KeySource::File(self.0.path().join("keys")), &[])]).await
    }

    fn token(&self) -> String {
        token(json!({ "alg": "RS256", "kid": "k" }), claims(), |message| {
            std::fs::write(self.0.path().join("message"), message).unwrap();
            self.run("openssl dgst -sha256 -sign rsa.key message")
        })
    }
}

#[tokio::test]
async fn every_form_of_a_public_key_checks_tokens_and_signs_none() {
    let workshop = Workshop::new();
    let real = workshop.token();
    for script in [
        "cat rsa.pem",
        r"printf '\357\273\277'; cat rsa.pem",
        r"printf '\357\273\277'; cat set",
        "iconv -t utf-16 set",
        "iconv -t utf-16be rsa.pem",
        r"sed 's/^/  /; s/$/\r/' rsa.pem",
        r"tr '\n' ' ' <rsa.pem",
        r#"printf 'KEY="%s"' "$(sed 's/$/\\n/' rsa.pem | tr -d '\n')""#,
        "cat bare",
        "grep -v -- ----- rsa.pem",
        r#"printf '"%s"' $(cat bare)"#,
        "openssl base64 -A <rsa.pem",
        "openssl base64 <set",
        "openssl pkey -pubin -in rsa.pem -outform der",
        r"openssl pkey -pubin -in rsa.pem -outform der | od -An -v -tx1",
        "openssl rsa -in rsa.key -RSAPublicKey_out",
        "openssl x509 -in rsa.crt -subject",
        "openssl x509 -in rsa.crt -text",
        "openssl x509 -in rsa.crt -outform der",
        "cat x5c",
        "cat ca.pem rsa.pem",
        "cat rsa.crt ca.crt",
        "cat padded",
        r#"printf '{"kty":"RSA","n":"%s","e":"AQAB"}' $(cat n)"#,
        r#"printf '{"keys":[{"kty":"EC","crv":"P-521"},{"kty":"RSA","x5c":["%s"]}]}' $(cat x5c)"#,
        r#"printf '{"realm":"shop","public_key":"%s"}' $(cat bare)"#,
        r#"printf '{"k":"%s"}' "$(sed 's/$/\\n/' rsa.crt | tr -d '\n')""#,
    ] {
        let content = workshop.save(script);
        let verifier = workshop.open().await.unwrap_or_else(|error| panic!("{script}: {error}"));
        assert_eq!(refusal(&verifier, &real).await, None, "{script}");
        let forged = signed_with(content.trim_ascii(), claims());
        assert!(refusal(&verifier, &forged).await.is_some(), "{script}");
    }
    workshop.save("cat rsa.crt ca.crt");
    assert_eq!(workshop.open().await.unwrap().providers[0].known().keys.len(), 1);
}

#[tokio::test]
async fn text_that_may_be_public_is_no_secret() {
    let workshop = Workshop::new();
    for (script, reason) in [
        ("cat rsa.key", "private key"),
        ("openssl pkey -in rsa.key -outform der", "private key"),
        ("openssl genrsa 1024 | openssl pkey -pubout", "has 1024 bits"),
        ("openssl ecparam -name P-521 -genkey | openssl pkey -pubout", "of the kind P-521"),
        ("head -n 4 rsa.pem", "no line with -----END"),
        ("head -c 201 bare", "a part of one"),
        ("printf KEY=; cat bare", "a part of one"),
        ("cat n", "a public key"),
        ("cat modulus", "a public key"),
        (
            "echo ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8g",
            "a public key",
        ),
        ("echo '<html><body>Maintenance</body></html>'", "HTML"),
        ("echo upstream connect error or disconnect/reset before headers", "like a message"),
        ("echo 404 Not Found; echo nginx/1.22.1 on id1, port 443", "several lines"),
        (r"tr -d ' \n' <rsa.pem", "a part of one"),
        (r#"printf 'set={"keys":[{"kty":"EC","crv":"P-256"}]}'"#, "a part of one"),
        ("echo key=eyJhbGciOiJIUzI1NiJ9.eyJyb2xlIjoiYW5vbiJ9.c2ln", "like a token"),
        ("echo CLIENT_ID=0123456789abcdef0123456789abcdef", "NAME=value"),
        ("echo shop.eu.id.example/.well-known/jwks.json", "has a URL"),
        ("echo 1234567890-abcdefghijklmnop.apps.googleusercontent.com", "has a URL"),
        ("echo https://id.example/.well-known/jwks.json", "has a URL"),
        ("echo eyJhbGciOiJIUzI1NiJ9.eyJyb2xlIjoiYW5vbiJ9.c2ln", "like a token"),
        (r#"echo '{"error":"there is no such realm, try another"}'"#, "neither a JSON Web Key Set"),
        ("head -c 50 set", "not valid JSON"),
        ("gzip <set", "is no text"),
        ("echo short", "must have 32 bytes"),
        ("true", "must have 32 bytes"),
        ("head -c 300000 /dev/zero", "larger than the limit"),
    ] {
        workshop.save(script);
        let error = workshop.open().await.err().unwrap_or_else(|| panic!("{script} is taken"));
        assert!(error.contains("/keys: ") && error.contains(reason), "{script}: {error}");
    }
}

#[tokio::test]
async fn a_secret_is_the_same_however_it_was_saved() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let wrapped = format!("{}\nab+/AA==", "0aZ9".repeat(16));
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    let (plain, said) = (KeySource::File as fn(_) -> _, KeySource::SecretFile as fn(_) -> _);
    for (source, secret) in [
        (plain, SECRET),
        (plain, "x9$!k(2)_q@z#w%e^r&t*y-u=i+o<p,1.2"),
        (plain, &wrapped),
        (plain, "correct horse battery staple, and Zoë"),
        (said, "my own key, which looks like a message"),
    ] {
        let windows = format!("\u{feff}{secret}\n").replace('\n', "\r\n");
        for saved in [secret.into(), windows.clone().into_bytes(), utf16(&windows)] {
            std::fs::write(&file, &saved).unwrap();
            let verifier = open(&[(source(file.path().to_owned()), &[])]).await.unwrap();
            for key in [secret.as_bytes(), saved.trim_ascii()] {
                assert_eq!(refusal(&verifier, &signed_with(key, claims())).await, None, "{secret}");
            }
        }
    }
    let binary = [0x9c; 40];
    std::fs::write(&file, binary).unwrap();
    let verifier = open(&[(said(file.path().to_owned()), &[])]).await.unwrap();
    assert_eq!(refusal(&verifier, &signed_with(&binary, claims())).await, None);
}

#[tokio::test]
async fn a_replaced_file_counts_unless_a_secret_replaces_public_keys() {
    let workshop = Workshop::new();
    workshop.save("openssl genrsa 2048 | openssl pkey -pubout");
    let (verifier, real) = (workshop.open().await.unwrap(), workshop.token());
    assert!(refusal(&verifier, &real).await.is_some());
    workshop.save("cat rsa.pem");
    let_keys_be_read_again().await;
    assert_eq!(refusal(&verifier, &real).await, None);

    let error = workshop.save("printf Service_Temporarily_Unavailable_0503");
    let_keys_be_read_again().await;
    assert!(refusal(&verifier, &signed_with(&error, claims())).await.is_some());
    assert_eq!(refusal(&verifier, &real).await, None);
}

#[test]
fn no_damage_of_a_certificate_panics() {
    let whole = Workshop::new().run("openssl x509 -in rsa.crt -outform der");
    for at in 0..whole.len() {
        assert!(der::key(&whole[..at]).is_err());
        for byte in [0, 0x30, 0x82, 0xff] {
            let mut damaged = whole.clone();
            damaged[at] = byte;
            drop(der::key(&damaged));
        }
    }
}
