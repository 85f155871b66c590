//! Access to the admin port.
//!
//! If the host has admin tokens, every request must carry one. Otherwise the port is bound to loopback, and `pages.rs`
//! keeps web pages from it.

use std::time::Duration;

use http::{Request, header};
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tokio::sync::Semaphore;

use crate::limits;
use stead_common::clock::{self, Instant};
use stead_common::config::{AdminRole, Secret};
use stead_common::{Status, backoff};
use stead_tokens::bearer;

pub struct Gate {
    /// SHA-256 of each token, so that both sides of a comparison have the same length.
    tokens: Vec<(AdminRole, [u8; 32])>,
    refused: Mutex<Refused>,
    /// Bounds the requests with a wrong token that wait for their answer.
    waiting: Semaphore,
}

struct Refused {
    count: u32,
    last: Instant,
}

impl Gate {
    pub fn new(tokens: &[(AdminRole, Secret)]) -> Self {
        let hashed = |(role, token): &(_, Secret)| (*role, Sha256::digest(token.expose()).into());
        Self {
            tokens: tokens.iter().map(hashed).collect(),
            refused: Mutex::new(Refused { count: 0, last: clock::now() }),
            waiting: Semaphore::new(limits::ADMIN_REFUSALS_WAITING_MAX),
        }
    }

    /// Each wrong token is answered later than the one before. Requests with the right token never wait.
    pub async fn admit<B>(&self, request: &Request<B>) -> Result<AdminRole, Status> {
        if self.tokens.is_empty() {
            return Ok(AdminRole::Everything);
        }
        let presented = request
            .headers()
            .get(header::AUTHORIZATION)
            .and_then(|value| bearer(value.as_bytes()))
            .map(Sha256::digest);
        let known = |presented| self.tokens.iter().find(|(_, token)| equal(token, &presented));
        match presented.map(|presented| known(presented.into())) {
            Some(Some((role, _))) => Ok(*role),
            Some(None) => {
                self.slow_down().await?;
                Err(Status::unauthenticated(
                    "the admin token is wrong; send the token that the host was started with",
                ))
            }
            None => Err(Status::unauthenticated(
                "this is the admin port, which needs the admin token: send `authorization: Bearer TOKEN`, or set STEAD_ADMIN_TOKEN for the stead command",
            )),
        }
    }

    async fn slow_down(&self) -> Result<(), Status> {
        let delay = {
            let mut refused = self.refused.lock();
            let now = clock::now();
            if now.duration_since(refused.last) > limits::ADMIN_REFUSALS_FORGOTTEN_AFTER {
                refused.count = 0;
            }
            refused.count = refused.count.saturating_add(1);
            refused.last = now;
            if refused.count.is_power_of_two() {
                tracing::warn!(count = refused.count, "wrong admin tokens");
            }
            delay(refused.count)
        };
        let Ok(_place) = self.waiting.try_acquire() else {
            return Err(Status::resource_exhausted("too many wrong admin tokens; try again later"));
        };
        tokio::time::sleep(delay).await;
        Ok(())
    }
}

/// Refuses a caller whose role is less than the one that `what` needs.
pub fn demand(needed: AdminRole, role: Option<AdminRole>, what: &str) -> Result<(), Status> {
    if role >= Some(needed) {
        return Ok(());
    }
    Err(Status::permission_denied(format!(
        "{what} needs the role \"{}\", and this admin token has the role \"{}\"; use the host's STEAD_{}",
        needed.name(),
        role.map_or("none", AdminRole::name),
        needed.setting().to_uppercase()
    )))
}

/// The first two wrong tokens may be typing errors, and are answered at once.
fn delay(refusals: u32) -> Duration {
    let more = refusals.saturating_sub(2);
    backoff(more, limits::ADMIN_REFUSAL_DELAY_MIN, limits::ADMIN_REFUSAL_DELAY_MAX)
}

/// Takes the same time wherever the digests differ, so that timing reveals nothing.
fn equal(a: &[u8; 32], b: &[u8; 32]) -> bool {
    let differences = a.iter().zip(b).fold(0, |sum, (a, b)| sum | (a ^ b));
    std::hint::black_box(differences) == 0
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::Code;

    fn request(headers: &[(&str, &str)]) -> Request<()> {
        let mut request = Request::builder().uri("/v1/node");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        request.body(()).unwrap()
    }

    async fn code(gate: &Gate, headers: &[(&str, &str)]) -> Option<Code> {
        gate.admit(&request(headers)).await.err().map(|status| status.code)
    }

    #[tokio::test]
    async fn with_a_token_only_the_token_opens() {
        let gate = Gate::new(&[(AdminRole::Everything, Secret::new("s3cret"))]);
        assert_eq!(code(&gate, &[("authorization", "Bearer s3cret")]).await, None);
        assert_eq!(code(&gate, &[("authorization", "bearer s3cret")]).await, None);
        for wrong in ["Bearer s3cre", "Bearer s3crets", "Basic s3cret", "s3cret", "Bearer "] {
            let headers = [("authorization", wrong), ("host", "localhost")];
            assert_eq!(code(&gate, &headers).await, Some(Code::Unauthenticated), "{wrong}");
        }
        assert_eq!(code(&gate, &[("host", "localhost")]).await, Some(Code::Unauthenticated));
    }

    #[tokio::test(start_paused = true)]
    async fn wrong_tokens_wait_longer_and_longer_and_right_ones_never() {
        let gate = Gate::new(&[(AdminRole::Everything, Secret::new("s3cret"))]);
        let mut waits = Vec::new();
        for _ in 0..12 {
            let start = clock::now();
            assert!(code(&gate, &[("authorization", "Bearer guess")]).await.is_some());
            waits.push(start.elapsed());
        }
        assert_eq!(waits[0], Duration::ZERO);
        assert!(waits.is_sorted(), "{waits:?}");
        assert!(waits[11] >= limits::ADMIN_REFUSAL_DELAY_MAX);
        let start = clock::now();
        assert_eq!(code(&gate, &[("authorization", "Bearer s3cret")]).await, None);
        assert_eq!(start.elapsed(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn only_so_many_wait_for_their_refusal() {
        let gate = Gate::new(&[(AdminRole::Everything, Secret::new("s3cret"))]);
        let _all = gate.waiting.acquire_many(limits::ADMIN_REFUSALS_WAITING_MAX as u32).await;
        let guess = code(&gate, &[("authorization", "Bearer guess")]).await;
        assert_eq!(guess, Some(Code::ResourceExhausted));
        assert_eq!(code(&gate, &[("authorization", "Bearer s3cret")]).await, None);
    }
}
