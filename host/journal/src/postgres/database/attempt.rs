//! Connects to one address and logs in, with or without TLS as `sslmode` says.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::sync::Arc;

use rustls::pki_types::ServerName;
use socket2::SockRef;
use sqlx::PgConnection;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio::task::spawn_blocking;
use tokio_rustls::TlsConnector;

use crate::postgres::database::passfile;
use crate::postgres::database::target::{PgHost, PgTarget};
use crate::postgres::database::tls::{self, SslMode};
use crate::postgres::database::wire::{self, PgTransport, PgWire};
use crate::postgres::fault::{self, Unusable};

/// Its length, and the number that asks for TLS.
const TLS_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];

const WRONG_PASSWORD: &str = "28P01";
/// For example because no line of pg_hba.conf allows a connection with, or without, TLS.
const NOT_AUTHORIZED: &str = "28000";

pub struct PgAttempt<'a> {
    pub target: &'a Arc<PgTarget>,
    pub host: &'a PgHost,
    /// None for a Unix socket.
    pub address: Option<SocketAddr>,
    pub application: &'a str,
}

type LoggedIn = Result<(PgConnection, PgWire), sqlx::Error>;

impl PgAttempt<'_> {
    pub async fn log_in(&self) -> LoggedIn {
        let mut passwords = self.target.passwords.iter().cloned();
        let mut password = match passwords.next() {
            Some(password) => password,
            None => {
                let (target, host) = (self.target.clone(), self.host.clone());
                let found = spawn_blocking(move || passfile::password(&target, &host)).await;
                found.map_err(io::Error::other)?.unwrap_or_default()
            }
        };
        loop {
            match (self.log_in_by_mode(&password).await, passwords.next()) {
                (Err(error), Some(next)) if fault::has_code(&error, WRONG_PASSWORD) => {
                    password = next;
                }
                (done, _) => return done,
            }
        }
    }

    async fn log_in_by_mode(&self, password: &str) -> LoggedIn {
        // A Unix socket never has TLS.
        let Some(address) = self.address else {
            let file = format!("{}/.s.PGSQL.{}", self.host.name, self.host.port);
            return self.log_in_on(Box::new(UnixStream::connect(file).await?), password).await;
        };
        let plain = async || self.log_in_on(Box::new(self.dial(address).await?), password).await;
        let mode = self.target.tls.mode;
        let mut refusal = None;
        if mode <= SslMode::Allow {
            match plain().await {
                Err(error) if mode == SslMode::Allow && fault::has_code(&error, NOT_AUTHORIZED) => {
                    refusal = Some(error);
                }
                done => return done,
            }
        }
        let mut stream = self.dial(address).await?;
        if !self.target.tls.is_direct && !agrees_to_tls(&mut stream).await? {
            return match refusal {
                Some(error) => Err(error),
                None if mode == SslMode::Prefer => self.log_in_on(Box::new(stream), password).await,
                None => Err(no_tls("the server offers none, and sslmode requires it")),
            };
        }
        let failure = match self.handshake(stream, address).await? {
            Ok(stream) => match self.log_in_on(stream, password).await {
                Err(error) if fault::has_code(&error, NOT_AUTHORIZED) => error,
                done => return done,
            },
            Err(reason) => no_tls(&reason),
        };
        if mode != SslMode::Prefer {
            return Err(failure);
        }
        let Ok(logged_in) = plain().await else { return Err(failure) };
        tracing::warn!(
            server = %self.host,
            reason = fault::reason(&failure),
            "connected to the database without TLS, as sslmode=prefer allows"
        );
        Ok(logged_in)
    }

    async fn dial(&self, address: SocketAddr) -> io::Result<TcpStream> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let socket = SockRef::from(&stream);
        if let Some(keepalive) = &self.target.keepalive {
            socket.set_tcp_keepalive(keepalive)?;
        }
        if let Some(timeout) = self.target.tcp_user_timeout {
            stead_common::os::system().set_tcp_user_timeout(stream.as_fd(), timeout)?;
        }
        Ok(stream)
    }

    /// The inner error says why the server's certificate is not trusted. Only that lets
    /// `sslmode=prefer` do without TLS: with other errors libpq might have encrypted.
    async fn handshake(
        &self,
        stream: TcpStream,
        address: SocketAddr,
    ) -> Result<Result<Box<dyn PgTransport>, String>, sqlx::Error> {
        let target = self.target.clone();
        let config = spawn_blocking(move || target.tls.config()).await.map_err(io::Error::other)?;
        let config = config.map_err(|reason| no_tls(&reason))?;
        let name = match ServerName::try_from(self.host.name.clone()) {
            Ok(name) => name,
            Err(_) if self.target.tls.mode < SslMode::VerifyFull => address.ip().into(),
            Err(_) => return Err(no_tls("no certificate can have the name of its host")),
        };
        match TlsConnector::from(Arc::new(config)).connect(name, stream).await {
            Ok(stream) => Ok(Ok(Box::new(stream))),
            Err(error) if tls::is_untrusted(&error) => Ok(Err(tls::explained(&error))),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                Err(no_tls(&tls::explained(&error)))
            }
            Err(error) => Err(error.into()),
        }
    }

    async fn log_in_on(&self, server: Box<dyn PgTransport>, password: &str) -> LoggedIn {
        let login = self.target.login.clone().password(password).application_name(self.application);
        wire::log_in(server, login).await.map_err(|error| match error {
            // sqlx would show the character.
            sqlx::Error::Configuration(_) => Unusable::lasting(
                "cannot be used: the user or the password has a character that SCRAM does not \
                 allow, such as a line end",
            ),
            other => other,
        })
    }
}

async fn agrees_to_tls(stream: &mut TcpStream) -> io::Result<bool> {
    stream.write_all(&TLS_REQUEST).await?;
    // Only one byte: what follows it belongs to the handshake.
    match stream.read_u8().await? {
        b'S' => Ok(true),
        b'N' => Ok(false),
        _ => Err(io::Error::other("the response to the request for TLS is not PostgreSQL's")),
    }
}

fn no_tls(reason: &str) -> sqlx::Error {
    Unusable::lasting(format!("cannot be used with TLS: {reason}"))
}
