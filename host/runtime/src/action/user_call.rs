//! Calls that an action makes on behalf of a user.
//!
//! The claims are part of the payload, not metadata. So headers that an action copies into a call cannot name a user, and
//! an older host refuses the call instead of giving it a function's rights.
//!
//! The idempotency key of such a call belongs to the user, and the target sees a hash of it. All functions share the
//! keys of plain calls.

use prost::Message as _;
use serde_json::Value;
use stead_proto::web::v1::UserCall;

use crate::entity::key_owner::KeyOwner;
use crate::limits::{USER_CLAIMS_BYTES_MAX, USER_METADATA_BYTES_MAX};
use crate::request::Request;
use stead_common::{CLAIM, Status, claims_as_metadata};
use stead_wasm::Call;

const NAME_THE_USER: &str = ", and the claims of this call name no user; give a user the claim sub, or name another claim in \
                             the handler's option userClaim (user_claim in Python and Rust)";

/// As metadata. A visitor who has not signed in may have some too, such as a CSRF token.
pub(super) struct UserClaims(Vec<(String, String)>);

impl UserClaims {
    /// Returns the call that is meant, and its user if it names one. `request` is that of the calling action.
    pub(super) fn of(call: Call, request: &Request) -> Result<(Call, Option<Self>), Status> {
        if call.service != "stead.Host" || !matches!(&*call.method, "CallAs" | "HandOver") {
            return Ok((call, None));
        }
        let wrong =
            |fault: &str| Status::internal(format!("in a call on behalf of a user, {fault}"));
        let too_large = || {
            wrong(&format!(
                "the claims are too large; keep them under {USER_CLAIMS_BYTES_MAX} bytes"
            ))
        };
        let UserCall { service, method, payload, claims } = UserCall::decode(call.payload)
            .map_err(|_| wrong("the payload is no stead.web.v1.UserCall"))?;
        if claims.len() > USER_CLAIMS_BYTES_MAX {
            return Err(too_large());
        }
        let mut claims: serde_json::Map<_, _> = serde_json::from_str(&claims)
            .map_err(|_| wrong(r#"the claims must be a JSON object, such as {"sub": "ada"}"#))?;
        // A failed look-up of a session must not count as a user who has signed in.
        if claims.get("sub").is_some_and(|subject| !is_name(subject)) {
            return Err(wrong(
                "the claim sub is empty, or is not one text or number; leave it out for a visitor who has not signed in",
            ));
        }
        let user_claim =
            request.service.handler().and_then(|handler| handler.user_claim.as_deref());
        if let Some(name) = user_claim.and_then(|claim| find(&claims, claim)).cloned()
            && is_name(&name)
        {
            claims.entry("sub").or_insert(name);
        }
        let claims = claims_as_metadata(claims);
        let bytes: usize = claims.iter().map(|(name, value)| name.len() + value.len()).sum();
        if bytes > USER_METADATA_BYTES_MAX {
            return Err(too_large());
        }
        Ok((Call { service, method, payload, metadata: call.metadata }, Some(Self(claims))))
    }

    /// Makes the user the caller, if the method's rule allows that. The host's keys for tokens play no part.
    pub(super) fn apply(self, call: &mut Request) -> Result<(), Status> {
        let (Self(claims), access, path) = (self, &call.method.access, &call.method.path);
        let has = |claim: &str| {
            claims
                .iter()
                .any(|(name, value)| name.strip_prefix(CLAIM) == Some(claim) && !value.is_empty())
        };
        if !has("sub")
            && let Some(demanded) = access.demanded_claims()
            && !demanded.iter().any(|(claim, _, field)| !field.is_empty() && has(claim))
        {
            let advice = if claims.is_empty() { "" } else { NAME_THE_USER };
            let sentence = format!("{path} is for users who have signed in{advice}");
            return Err(Status::unauthenticated(sentence));
        }
        access.check(path, &claims, &call.payload, access.has_rule() || access.is_closed(true))?;
        if let Some(key) = &mut call.idempotency_key {
            *key = KeyOwner::key_of_user(&claims, key);
        }
        call.metadata.extend(claims);
        Ok(())
    }
}

/// A claim by its exact name, or else a field inside one, such as `user.id`.
fn find<'a>(claims: &'a serde_json::Map<String, Value>, name: &str) -> Option<&'a Value> {
    claims.get(name).or_else(|| {
        let (outer, inner) = name.split_once('.')?;
        find(claims.get(outer)?.as_object()?, inner)
    })
}

fn is_name(value: &Value) -> bool {
    match value {
        Value::String(text) => !text.trim().is_empty(),
        Value::Number(_) => true,
        Value::Array(values) => matches!(&values[..], [only] if is_name(only)),
        Value::Null | Value::Bool(_) | Value::Object(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_one_text_or_number_names_a_user() {
        let claims =
            json!({"user": {"id": 7}, "a.b": ["ada"], "no": false, "none": [], "blank": [" "]});
        let names = |claim| find(claims.as_object().unwrap(), claim).is_some_and(is_name);
        assert_eq!(["user.id", "a.b"].map(names), [true; 2]);
        assert_eq!(["user", "user.name", "no", "none", "blank"].map(names), [false; 5]);
    }
}
