//! Secrets of functions. No answer has a value.

use stead_proto::admin::v1 as api;
use stead_proto::time;

use crate::Admin;
use crate::errors::from_store;
use stead_common::Status;
use stead_common::config::Secret;
use stead_runtime::secrets::SecretInfo;

impl Admin {
    pub(crate) async fn set_secret(
        &self,
        request: api::SetSecretRequest,
    ) -> Result<api::SetSecretResponse, Status> {
        let api::SetSecretRequest { name, value } = request;
        self.secrets.set(name.clone(), &Secret::new(value)).await?;
        tracing::info!(target: stead_common::log::OPERATOR, name, "a secret was set");
        Ok(api::SetSecretResponse { not_told: self.tell_of_secrets().await })
    }

    pub(crate) async fn list_secrets(&self) -> Result<api::ListSecretsResponse, Status> {
        let secrets = self.secrets.list().await.map_err(from_store)?;
        let secret = |info: SecretInfo| api::Secret {
            name: info.name,
            change_time: Some(time::timestamp(info.changed_at_ms)),
            fault: info.fault.unwrap_or_default(),
        };
        Ok(api::ListSecretsResponse { secrets: secrets.into_iter().map(secret).collect() })
    }

    pub(crate) async fn delete_secret(
        &self,
        request: api::DeleteSecretRequest,
    ) -> Result<api::DeleteSecretResponse, Status> {
        let name = request.name;
        if !self.secrets.delete(&name).await? {
            return Err(Status::not_found(format!(
                "there is no secret {:?}; `stead secret list` shows those that there are",
                stead_common::text::printable(&name, 100)
            )));
        }
        tracing::info!(target: stead_common::log::OPERATOR, name, "a secret was deleted");
        Ok(api::DeleteSecretResponse { not_told: self.tell_of_secrets().await })
    }

    /// Lets the other nodes read the secrets at once. Returns the nodes that did not answer: they do so
    /// later.
    async fn tell_of_secrets(&self) -> Vec<String> {
        let answers = self.answers_of_others::<api::ListSecretsResponse>("ListSecrets", &()).await;
        let silent = answers.into_iter().filter(|(_, answer)| answer.is_err());
        silent.map(|(node, _)| node.to_string()).collect()
    }
}
