//! The parameters of TLS mean for a node what they mean for psql.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use stead_tests::postgres::Server;
use tempfile::TempDir;

use super::copy;

const KEY: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
const RIGHT_NAME: &str = "subjectAltName=IP:127.0.0.1";

/// The database decides what the server demands.
const RULES: &str = "\
hostssl only_tls all all trust
hostnossl only_plain all all trust
hostssl only_known all all cert
host postgres all all trust
";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Connection {
    Refused,
    Plain,
    Encrypted,
}

use Connection::{Encrypted, Plain, Refused};

/// A server, and the authorities `own`, `other` and `public`. The system trusts only the last.
struct Site {
    server: Server,
    dir: TempDir,
}

impl Site {
    fn new() -> Self {
        let server = Server::start(&["fsync=off", "log_connections=on"]);
        let site = Self { server, dir: tempfile::tempdir().expect("a directory") };
        for name in ["own", "other", "public"] {
            site.self_signed(name);
        }
        for database in ["only_tls", "only_plain", "only_known"] {
            site.server.sql("postgres", &format!("CREATE DATABASE {database}"));
        }
        site
    }

    fn openssl(&self, arguments: &str) {
        let mut openssl = Command::new(stead_tests::files::program("openssl"));
        let output = openssl.args(arguments.split_whitespace()).current_dir(&self.dir).output();
        let output = output.expect("openssl");
        assert!(output.status.success(), "{arguments}: {output:?}");
    }

    fn self_signed(&self, name: &str) {
        let files = format!("-keyout {name}.key -out {name}.crt -addext {RIGHT_NAME}");
        self.openssl(&format!("req -x509 {KEY} -days 2 -subj /CN={name} {files}"));
    }

    /// Without an extension, OpenSSL before 3.2 makes a certificate of version 1.
    fn issue(&self, name: &str, authority: &str, extension: &str) {
        self.openssl(&format!("req {KEY} -subj /CN={name} -keyout {name}.key -out request"));
        self.write("extension", extension);
        let extension = if extension.is_empty() { "" } else { "-extfile extension" };
        let signer = format!("-CA {authority}.crt -CAkey {authority}.key -CAcreateserial");
        self.openssl(&format!(
            "x509 -req -in request -days 2 {signer} {extension} -out {name}.crt"
        ));
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.dir.path().join(name)).expect("a file")
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        let file = self.dir.path().join(name);
        std::fs::create_dir_all(file.parent().expect("a directory")).expect("a directory");
        std::fs::write(&file, content).expect("a file");
        std::fs::set_permissions(file, PermissionsExt::from_mode(0o600)).expect("a private file");
    }

    fn serve_as(&self, name: &str) {
        self.server.write("server.crt", self.read(&format!("{name}.crt")));
        self.server.write("server.key", self.read(&format!("{name}.key")));
        self.server.write("clients.crt", self.read("own.crt"));
        self.server.write("pg_hba.conf", RULES);
        self.server.set("ssl_ca_file", "clients.crt");
        self.server.set("ssl", "on");
    }

    /// In a case, `~` stands for the directory of the files, and words in capitals before the URL's
    /// path are variables.
    fn expand(&self, case: &str) -> (String, Vec<(String, String)>) {
        let case = format!("HOME=~ SSL_CERT_FILE=~/public.crt {case}");
        let case = case.replace('~', &self.dir.path().display().to_string());
        let (variables, path) = case.rsplit_once(' ').expect("a path");
        let variables = variables.split(' ').filter_map(|variable| variable.split_once('='));
        (self.server.url(path), variables.map(|(a, b)| (a.into(), b.into())).collect())
    }

    /// How the last connection of an application was made.
    fn last(&self, application: &str) -> Connection {
        let (log, name) = (self.server.log(), format!("application_name={application}"));
        let line = log.lines().rfind(|line| line.contains(&name)).expect("a connection");
        if line.contains("SSL enabled") { Encrypted } else { Plain }
    }

    /// Checks a case, and returns what Stead has said.
    async fn check(&self, case: &str, expected: Connection) -> String {
        let (url, variables) = self.expand(case);
        let variables: Vec<_> = variables.iter().map(|(a, b)| (a.as_str(), b.as_str())).collect();
        let ended = copy(&url, &variables).await;
        let found = if ended.code == 0 { self.last("stead") } else { Refused };
        assert_eq!(found, expected, "{case}: {}", ended.stderr);
        ended.stderr
    }

    async fn check_with_psql(&self, cases: &[(&str, Connection)]) {
        for (case, expected) in cases {
            let (url, variables) = self.expand(case);
            let mut psql = self.server.client("psql");
            let output = psql.envs(variables).args(["-X", &url, "-c", ""]).output().expect("psql");
            let found = if output.status.success() { self.last("psql") } else { Refused };
            assert_eq!(found, *expected, "psql with {case}: {output:?}");
            self.check(case, *expected).await;
        }
    }
}

#[tokio::test]
async fn each_mode_connects_as_psql_does() {
    let site = Site::new();
    site.check_with_psql(&[
        ("postgres", Plain),
        ("postgres?sslmode=require", Refused),
        ("PGSSLMODE=require postgres", Refused),
        ("PGSSLMODE=requir postgres", Refused),
        ("PGREQUIRESSL=1 postgres", Refused),
        ("postgres?ssl=true", Refused),
        ("postgres?sslmod=require", Refused),
    ])
    .await;
    site.issue("server", "own", RIGHT_NAME);
    site.serve_as("server");
    site.check_with_psql(&[
        ("postgres", Encrypted),
        ("postgres?sslmode=disable", Plain),
        ("postgres?sslmode=allow", Plain),
        ("only_tls?sslmode=allow", Encrypted),
        ("only_tls?sslmode=disable", Refused),
        ("only_plain", Plain),
        ("only_plain?sslmode=require", Refused),
        ("postgres?sslrootcert=~/other.crt", Plain),
        ("only_tls?sslrootcert=~/other.crt", Refused),
        ("postgres?sslmode=require", Encrypted),
        ("postgres?sslmode=require&sslrootcert=~/own.crt", Encrypted),
        ("postgres?sslmode=require&sslrootcert=~/other.crt", Refused),
        ("PGSSLROOTCERT=~/other.crt postgres?sslmode=require", Refused),
        ("postgres?sslmode=verify-ca", Refused),
        ("postgres?sslmode=verify-full", Refused),
        ("postgres?sslmode=verify-full&sslrootcert=~/own.crt", Encrypted),
        ("postgres?sslmode=verify-full&sslrootcert=~/missing.crt", Refused),
        ("postgres?sslmode=verify-full&sslrootcert=~/own.crt&host=localhost", Refused),
        ("postgres?sslmode=verify-ca&sslrootcert=~/own.crt&host=localhost", Encrypted),
        ("postgres?sslmode=require&channel_binding=require", Refused),
        ("postgres?gssencmode=require", Refused),
    ])
    .await;
    site.write(".postgresql/root.crt", site.read("other.crt"));
    site.check_with_psql(&[("postgres?sslmode=require", Refused)]).await;
    site.write(".postgresql/root.crt", site.read("own.crt"));
    site.server.set("ssl_max_protocol_version", "TLSv1.2");
    site.check_with_psql(&[
        ("postgres?sslmode=verify-full", Encrypted),
        ("postgres?sslmode=require&ssl_min_protocol_version=TLSv1.3", Refused),
    ])
    .await;
}

#[tokio::test]
async fn only_the_named_authority_is_trusted_and_only_for_what_it_has_not_revoked() {
    let site = Site::new();
    site.issue("server", "public", RIGHT_NAME);
    site.serve_as("server");
    site.check_with_psql(&[
        ("postgres?sslmode=verify-ca&sslrootcert=~/own.crt", Refused),
        ("postgres?sslmode=verify-full&sslrootcert=~/own.crt", Refused),
        ("postgres?sslmode=verify-ca", Refused),
    ])
    .await;
    site.check("postgres?sslmode=verify-full", Encrypted).await;
    site.check("postgres?sslrootcert=system", Encrypted).await;
    site.check("postgres?sslrootcert=system&host=localhost", Refused).await;

    site.write("ca.conf", "[ca]\ndefault_ca=it\n[it]\ndatabase=index\ncrlnumber=number\n");
    site.write("index", "");
    site.write("number", "01\n");
    let authority = "ca -config ca.conf -md sha256 -cert public.crt -keyfile public.key";
    site.openssl(&format!("{authority} -gencrl -crldays 2 -out empty.crl"));
    site.openssl(&format!("{authority} -revoke server.crt"));
    site.openssl(&format!("{authority} -gencrl -crldays 2 -out revoked.crl"));
    site.check_with_psql(&[
        ("postgres?sslmode=verify-ca&sslrootcert=~/public.crt&sslcrl=~/empty.crl", Encrypted),
        ("postgres?sslmode=verify-ca&sslrootcert=~/public.crt&sslcrl=~/revoked.crl", Refused),
    ])
    .await;
}

#[tokio::test]
async fn the_certificates_of_the_recipes_in_the_manual_of_postgresql_work() {
    let site = Site::new();
    site.serve_as("own");
    site.check_with_psql(&[
        ("postgres?sslmode=verify-full&sslrootcert=~/own.crt", Encrypted),
        ("postgres?sslmode=verify-full&sslrootcert=~/own.crt&host=localhost", Refused),
        ("postgres?sslmode=verify-ca&sslrootcert=~/other.crt", Refused),
    ])
    .await;
    site.issue("server", "own", "");
    site.issue("postgres", "own", "");
    site.serve_as("server");
    site.check_with_psql(&[
        ("postgres", Encrypted),
        ("only_known?sslmode=require", Refused),
        ("only_known?sslmode=require&sslcert=~/postgres.crt&sslkey=~/postgres.key", Encrypted),
    ])
    .await;
    let said = site.check("postgres?sslmode=verify-full&sslrootcert=~/own.crt", Refused).await;
    assert!(said.contains("subjectAltName"), "{said}");

    // This certificate was valid for no time at all.
    site.openssl("x509 -in own.crt -signkey own.key -days -1 -out expired.crt");
    site.write("expired.key", site.read("own.key"));
    site.serve_as("expired");
    site.check_with_psql(&[("postgres?sslmode=verify-ca&sslrootcert=~/expired.crt", Refused)])
        .await;
}

#[tokio::test]
async fn files_are_read_as_people_save_them() {
    let site = Site::new();
    site.issue("server", "own", RIGHT_NAME);
    site.issue("postgres", "own", "extendedKeyUsage=clientAuth");
    site.serve_as("server");
    let saves: [fn(&str) -> Vec<u8>; 3] = [
        |text| format!("\u{feff}{}", text.replace('\n', "\r\n")).into(),
        |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        |text| text.trim_end().into(),
    ];
    for save in saves {
        site.write(".postgresql/root.crt", save(&site.read("own.crt")));
        site.write(".postgresql/postgresql.crt", save(&site.read("postgres.crt")));
        site.write(".postgresql/postgresql.key", save(&site.read("postgres.key")));
        site.check("only_known?sslmode=verify-full", Encrypted).await;
    }
    site.openssl("pkey -in postgres.key -aes128 -passout pass:zzzz -out locked.key");
    let said = site.check("only_known?sslkey=~/locked.key&sslpassword=zzzz", Refused).await;
    assert!(said.contains("locked.key: it is encrypted") && !said.contains("zzzz"), "{said}");
    let said = site.check("postgres?sslmode=require&sslrootcert=~/own.key", Refused).await;
    assert!(said.contains("own.key: it is not a certificate"), "{said}");
}
