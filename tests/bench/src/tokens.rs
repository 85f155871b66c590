//! An identity provider: an RSA key made by `openssl`, and tokens that it has signed.

use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, anyhow, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use ring::rand::SystemRandom;
use ring::signature::{RSA_PKCS1_SHA256, RsaKeyPair};
use serde_json::json;
use stead_tests::host::Options;
use tempfile::TempDir;

/// In the year 2100.
const EXPIRY: u64 = 4_102_444_800;

pub struct SignedTokens {
    dir: TempDir,
    /// Each of another user.
    pub tokens: Arc<[String]>,
}

impl SignedTokens {
    pub fn new(users: usize) -> anyhow::Result<Self> {
        let dir = tempfile::tempdir()?;
        for arguments in [
            "genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:2048 -out key.pem",
            "pkcs8 -topk8 -nocrypt -in key.pem -outform DER -out key.der",
            "pkey -in key.pem -pubout -out public.pem",
        ] {
            let done =
                Command::new("openssl").args(arguments.split(' ')).current_dir(&dir).output();
            let done = done.context("cannot run openssl: `apt-get install openssl`")?;
            ensure!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
        }
        let key = RsaKeyPair::from_pkcs8(&std::fs::read(dir.path().join("key.der"))?);
        let key = key.map_err(|error| anyhow!("the key cannot be read: {error}"))?;
        let token = |user: usize| {
            let claims = json!({
                "iss": "https://id.example", "aud": "shop", "sub": format!("user-{user}"), "iat": 1, "exp": EXPIRY,
                "scope": "openid cart", "email": format!("user-{user}@example.com"),
            });
            let parts = [json!({"alg": "RS256"}), claims].map(|it| BASE64.encode(it.to_string()));
            let (message, mut signature) = (parts.join("."), vec![0; key.public().modulus_len()]);
            key.sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), message.as_bytes(), &mut signature)
                .map_err(|_| anyhow!("a token cannot be signed"))?;
            anyhow::Ok(format!("{message}.{}", BASE64.encode(signature)))
        };
        Ok(Self { tokens: (0..users).map(token).collect::<anyhow::Result<_>>()?, dir })
    }

    /// Has a host accept the tokens.
    pub fn trusted_by(&self, options: Options) -> Options {
        options.env("STEAD_JWT_KEYS", &self.dir.path().join("public.pem").to_string_lossy())
    }
}
