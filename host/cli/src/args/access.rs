//! Arguments of `stead serve` that say who may call the services and the admin API.

use clap::Args;

#[derive(Debug, Args)]
pub struct AccessArgs {
    /// Web origins that may call the services; `*` allows any. Separate several by commas, or repeat the
    /// flag [env: STEAD_CORS_ALLOWED_ORIGINS]
    #[arg(long, value_name = "ORIGIN", alias = "cors-origin", help_heading = "Browsers and TLS")]
    pub cors_allowed_origins: Vec<String>,

    /// How long browsers may cache that permission [default: 10m] [env: STEAD_CORS_MAX_AGE]
    #[arg(long, value_name = "DURATION", help_heading = "Browsers and TLS")]
    pub cors_max_age: Option<String>,

    /// Names under which a node on a loopback address may be called, besides localhost; `*` allows any.
    /// HTTP handlers see only these names. Write NAME:PORT if clients call another port than 80, 443 or the node's.
    /// Separate several by commas, or repeat the flag [env: STEAD_ALLOWED_HOSTS]
    #[arg(long, value_name = "NAME", help_heading = "Browsers and TLS")]
    pub allowed_hosts: Vec<String>,

    /// Addresses or networks of proxies, such as 10.0.0.0/8, whose `x-forwarded-*` headers name the client. Separate
    /// several by commas, or repeat the flag [env: STEAD_TRUSTED_PROXIES]
    #[arg(long, value_name = "NETWORK", help_heading = "Browsers and TLS")]
    pub trusted_proxies: Vec<String>,

    /// Keys that sign callers' tokens (JWT): the URL of a JWKS or of a discovery document, or a file with a JWKS,
    /// public keys or a secret. With it, calls need a token, see docs/operate/security.md. Repeat it for further
    /// providers [env: STEAD_JWT_KEYS]
    #[arg(long, value_name = "FILE|URL", help_heading = "Callers' tokens")]
    pub jwt_keys: Vec<String>,

    /// Issuer that tokens must have; repeatable. With several --jwt-keys, one for each, in the same order
    /// [env: STEAD_JWT_ISSUER]
    #[arg(long, value_name = "TEXT", help_heading = "Callers' tokens")]
    pub jwt_issuer: Vec<String>,

    /// Audience that tokens must have; repeatable [env: STEAD_JWT_AUDIENCE]
    #[arg(long, value_name = "TEXT", help_heading = "Callers' tokens")]
    pub jwt_audience: Vec<String>,

    /// Certificate chain of the admin port, PEM [env: STEAD_ADMIN_TLS_CERTIFICATE]
    #[arg(long, value_name = "FILE", help_heading = "Browsers and TLS")]
    pub admin_tls_certificate: Option<String>,

    /// Private key of that certificate, PEM [env: STEAD_ADMIN_TLS_KEY]
    #[arg(long, value_name = "FILE", help_heading = "Browsers and TLS")]
    pub admin_tls_key: Option<String>,

    /// Whether everybody may read at /openapi.json what is deployed: true or false [default: true]
    /// [env: STEAD_OPENAPI]
    #[arg(long, value_name = "BOOL", help_heading = "Browsers and TLS")]
    pub openapi: Option<String>,
}
