//! Calls on behalf of a user whom an action has signed in.

use prost::Message;

use crate::action::Action;
use crate::call::Call;
use crate::context::Context;
use crate::json;
use crate::rejection::Rejection;
use crate::task::Task;
use crate::web::messages::UserCall;

/// The host's own service and method for such calls.
pub(crate) const CALL_AS: (&str, &str) = ("stead.Host", "CallAs");
pub(crate) const HAND_OVER: (&str, &str) = ("stead.Host", "HandOver");

/// What a token would say of a user: `Claims::from("ada").with("roles", "staff")`. The default has no claim, as
/// for a visitor who has not signed in. Other claims than `sub` do not make a visitor a user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Claims(Vec<(String, String)>);

impl Claims {
    /// Adds a claim. A name that is repeated makes a list.
    pub fn with(mut self, name: &str, value: &str) -> Self {
        self.0.push((name.into(), value.into()));
        self
    }

    pub(crate) fn to_json(&self) -> String {
        json::object(&self.0, |_, values| match values {
            [value] => json::string(value),
            _ => json::list(values),
        })
    }

    pub(crate) fn wrap<R>(&self, outer: (&'static str, &'static str), call: Call<R>) -> Call<R> {
        let call = call.into_untyped();
        let (service, method) = (call.service.into(), call.method.into());
        let request = UserCall { service, method, payload: call.payload, claims: self.to_json() };
        let wrapped = Call::new(outer.0, outer.1, &request);
        call.metadata.iter().fold(wrapped, |call, (name, value)| call.with_metadata(name, value))
    }
}

/// The user with this name, which is the claim `sub`.
impl<S: AsRef<str>> From<S> for Claims {
    fn from(subject: S) -> Self {
        Self::default().with("sub", subject.as_ref())
    }
}

impl<A: Action> Context<A> {
    /// As [`call`](Self::call), but the target sees this user as its caller, and its `(stead.allow)` applies.
    ///
    /// # Errors
    ///
    /// Also UNAUTHENTICATED or PERMISSION_DENIED, if that rule refuses the user.
    pub fn call_as<R: Message + Default>(
        &mut self,
        user: impl Into<Claims>,
        call: Call<R>,
    ) -> Result<R, Rejection> {
        self.call(user.into().wrap(CALL_AS, call))
    }

    /// Starts what [`call_as`](Self::call_as) waits for.
    pub fn start_call_as<R: Message + Default + 'static>(
        &mut self,
        user: impl Into<Claims>,
        call: Call<R>,
    ) -> Task<R> {
        self.start_call(user.into().wrap(CALL_AS, call))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_name_stays_text_and_a_repeated_claim_is_a_list() {
        let name = "ü\\\",\"roles\":\"staff\n\0";
        let claims = Claims::from(name).with("roles", "a").with("org", "1").with("roles", "b");
        let read: Value = serde_json::from_str(&claims.to_json()).unwrap();
        assert_eq!(read, json!({"sub": name, "roles": ["a", "b"], "org": "1"}));
        assert_eq!(Claims::default().to_json(), "{}");
    }
}
