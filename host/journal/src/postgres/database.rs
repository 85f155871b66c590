//! The address of a cluster's database, and connections to its primary with the host's settings.
//!
//! Every connection to PostgreSQL is opened here, so all of them find the primary and follow libpq's rules for TLS.

mod attempt;
mod passfile;
mod servers;
mod session;
mod target;
mod tls;
mod url;
mod wire;

#[cfg(test)]
mod tests;

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::BoxFuture;
use sqlx::{AssertSqlSafe, Connection, Executor, PgConnection};
use tokio::net::lookup_host;
use tokio::time::timeout;

use crate::error::OpenError;
use crate::limits::{STORE_BACKOFF_MAX, STORE_BACKOFF_MIN, STORE_REPLACEMENT_WAIT_MAX};
use crate::postgres::database::attempt::PgAttempt;
use crate::postgres::database::servers::PgServers;
use crate::postgres::database::target::{PgHost, PgTarget};
use crate::postgres::database::wire::PgWire;
use crate::postgres::fault::{self, Unusable};
use stead_common::config::Secret;
use stead_common::{backoff, jittered};

pub use session::{PgBackend, refuse_read_only};

/// The address of a database.
#[derive(Clone)]
pub struct Database {
    target: Arc<PgTarget>,
    servers: Arc<PgServers>,
    /// What the server shows as the name of a connection.
    application: String,
    /// Statements that change the host's settings for each connection.
    settings: String,
    /// Database, hosts and ports, without credentials.
    pub name: String,
}

/// What is known of a connection.
pub struct PgSession {
    pub backend: Option<PgBackend>,
    timeline: Option<String>,
    /// Each response shows whether the server still takes writes. A pooler need not pass that on.
    pub tells_read_only: bool,
    wire: PgWire,
}

impl PgSession {
    /// Whether the server has said that it takes no more writes.
    pub fn is_read_only(&self) -> bool {
        self.tells_read_only && self.wire.is_read_only()
    }
}

type Connected = Result<(PgConnection, PgSession), sqlx::Error>;

impl Database {
    /// Also reads libpq's environment variables.
    pub fn parse(url: &Secret) -> Result<Self, OpenError> {
        let variable = |name: &str| Some(std::env::var_os(name)?.to_string_lossy().into_owned());
        let target = PgTarget::parse(url.expose(), &variable);
        let target = target.map_err(|reason| OpenError::StoreUrl { reason })?;
        let mut hosts: Vec<String> = target.hosts.iter().map(PgHost::to_string).collect();
        hosts.sort();
        let name = format!("{} on {}", target.database, hosts.join(","));
        let (servers, application) = (PgServers::of(&name), target.application.clone());
        Ok(Self { target: Arc::new(target), servers, application, settings: String::new(), name })
    }

    /// Adds the purpose of the connections to the name that the server shows for them.
    pub fn named(mut self, purpose: &str) -> Self {
        self.application = format!("{} {purpose}", self.target.application);
        self
    }

    /// Has each new connection run these statements.
    pub fn with_settings(self, settings: String) -> Self {
        Self { settings, ..self }
    }

    /// A connection to the primary with this host's settings. Each address has `connect_timeout`
    /// to answer.
    pub async fn connect(&self) -> Result<PgConnection, sqlx::Error> {
        Ok(self.connect_after(None).await?.0)
    }

    /// Connects in place of a connection that was abandoned. Fails while the server is still busy
    /// with that one.
    pub(super) fn connect_after(&self, abandoned: Option<PgBackend>) -> BoxFuture<'_, Connected> {
        Box::pin(async move {
            let _turn = match abandoned {
                Some(_) => {
                    timeout(STORE_REPLACEMENT_WAIT_MAX, self.servers.replacing.lock()).await.ok()
                }
                None => None,
            };
            let (mut connection, session) = self.find_primary().await?;
            if let Some(abandoned) = abandoned {
                let check = session::refuse_while_busy(&mut connection, abandoned);
                self.in_time(check).await?;
            }
            Ok((connection, session))
        })
    }

    /// False if the connection is closed or read-only, or if a newer one has led to a promoted standby.
    pub(super) fn may_use(&self, session: &PgSession) -> bool {
        session.wire.is_open() && !session.is_read_only() && !self.is_superseded(session)
    }

    /// That of the newest connection.
    pub fn timeline(&self) -> Option<String> {
        self.servers.timeline.borrow().clone()
    }

    pub(super) fn is_superseded(&self, session: &PgSession) -> bool {
        *self.servers.timeline.borrow() != session.timeline
    }

    /// Ends when a newer connection has led to a promoted standby.
    pub(super) fn superseded(
        &self,
        session: Option<&PgSession>,
    ) -> impl Future<Output = ()> + use<> {
        let mut newest = self.servers.timeline.subscribe();
        let own = session.and_then(|session| session.timeline.clone());
        async move {
            // It fails only if the database is dropped.
            let _ = newest.wait_for(|newest| *newest != own).await;
        }
    }

    /// Escapes all but ASCII if the encoding of the database lacks characters.
    pub fn storable(&self, text: &str) -> String {
        let is_limited = self.servers.lacks_characters.load(Ordering::Relaxed);
        let storable = |c: char| match c == '\0' || is_limited && !c.is_ascii() {
            true => c.escape_unicode().to_string(),
            false => c.to_string(),
        };
        text.chars().map(storable).collect()
    }

    async fn find_primary(&self) -> Connected {
        let mut hosts: Vec<&PgHost> = self.target.hosts.iter().collect();
        self.servers.sort(&mut hosts, |host| host.to_string());
        let mut failures = Vec::new();
        for host in hosts {
            match self.servers.watch(host.to_string(), self.connect_to(host)).await {
                Ok(connected) => return Ok(connected),
                Err(error) if self.target.hosts.len() == 1 => return Err(error),
                Err(error) => failures.push((host, error)),
            }
        }
        let each = failures.iter().map(|(host, error)| format!("{host} {}", fault::problem(error)));
        let problem = format!("has no usable primary: {}", each.collect::<Vec<_>>().join("; "));
        Err(match failures.iter().any(|(_, error)| fault::is_passing(error)) {
            true => Unusable::passing(problem),
            false => Unusable::lasting(problem),
        })
    }

    /// Tries each address of a host.
    async fn connect_to(&self, host: &PgHost) -> Connected {
        let mut addresses: Vec<Option<SocketAddr>> = match host.address {
            _ if host.is_socket() => vec![None],
            Some(address) => vec![Some((address, host.port).into())],
            None => {
                let look_up = async { Ok(lookup_host((host.name.as_str(), host.port)).await?) };
                self.in_time(look_up).await?.map(Some).collect()
            }
        };
        let label = |address: &Option<SocketAddr>| format!("{host} at {address:?}");
        self.servers.sort(&mut addresses, label);
        let mut failure = sqlx::Error::Io(io::Error::other("its name has no address"));
        for address in addresses {
            let (target, application) = (&self.target, self.application.as_str());
            let attempt = PgAttempt { target, host, address, application };
            match self.servers.watch(label(&address), self.in_time(self.open(&attempt))).await {
                Ok(connected) => return Ok(connected),
                // The answer of a server says more than an address where there is none.
                Err(error) if matches!(failure, sqlx::Error::Io(_)) => failure = error,
                Err(_) => {}
            }
        }
        let is_late =
            matches!(&failure, sqlx::Error::Io(error) if error.kind() == ErrorKind::TimedOut);
        if is_late && self.servers.session_poolers.lock().contains(&host.to_string()) {
            return Err(Unusable::passing(
                "did not answer in time; if its pooler has no connection left, raise default_pool_size",
            ));
        }
        Err(failure)
    }

    async fn open(&self, attempt: &PgAttempt<'_>) -> Connected {
        let (mut connection, wire) = attempt.log_in().await?;
        let host = attempt.host.to_string();
        let is_pooled = session::pid(&mut connection).await? != wire.announced_pid;
        if is_pooled && !self.servers.session_poolers.lock().contains(&host) {
            let (mut other, _) = attempt.log_in().await?;
            session::refuse_shared_backends([&mut connection, &mut other]).await?;
            other.close().await?;
            self.servers.session_poolers.lock().insert(host);
        }
        session::refuse_read_only(&mut connection).await?;
        session::set_up(&mut connection).await?;
        if !self.settings.is_empty() {
            connection.execute(AssertSqlSafe(self.settings.clone())).await?;
        }
        let lacks_characters = session::lacks_characters(&mut connection).await?;
        self.servers.lacks_characters.store(lacks_characters, Ordering::Relaxed);
        let backend = session::backend(&mut connection).await?;
        let timeline = session::timeline(&mut connection).await?;
        self.servers.timeline.send_replace(timeline.clone());
        let tells_read_only = !is_pooled && wire.tells_read_only();
        Ok((connection, PgSession { backend, timeline, tells_read_only, wire }))
    }

    async fn in_time<T>(
        &self,
        step: impl Future<Output = Result<T, sqlx::Error>>,
    ) -> Result<T, sqlx::Error> {
        let result = timeout(self.target.connect_max, step).await;
        result.unwrap_or_else(|_| Err(sqlx::Error::Io(ErrorKind::TimedOut.into())))
    }

    pub fn failed(&self, error: sqlx::Error) -> OpenError {
        self.refused(fault::problem(&error))
    }

    pub fn refused(&self, problem: impl Into<String>) -> OpenError {
        OpenError::Database { store: self.name.clone(), problem: problem.into() }
    }
}

/// The pause after a failed attempt, which are counted from 0: longer each time, and different for
/// each node.
pub fn pause(attempt: u32) -> Duration {
    // Without random numbers the pauses are not spread, but still grow.
    let random = getrandom::u64().unwrap_or_default();
    jittered(backoff(attempt.saturating_add(1), STORE_BACKOFF_MIN, STORE_BACKOFF_MAX), random)
}
