//! Entities as they are named on the command line.

use crate::admin::AdminConnection;
use crate::args::{EntityArgs, EntityName};
use crate::failed::Failed;

/// A connection to the host, the full name of the type, and the id.
pub async fn connect(entity: EntityArgs) -> Result<(AdminConnection, String, String), Failed> {
    let mut admin = AdminConnection::connect(&entity.port).await?;
    let (typed, id) = split(entity.name)?;
    let entity_type = admin.entity_type(&typed).await?;
    Ok((admin, entity_type, id))
}

/// Splits `TYPE/ID` at the first slash, because only ids may have one.
fn split(name: EntityName) -> Result<(String, String), Failed> {
    match name.id {
        Some(id) => Ok((name.entity_type, id)),
        None => match name.entity_type.split_once('/') {
            Some((of, id)) if !of.is_empty() && !id.is_empty() => Ok((of.into(), id.into())),
            _ => Err(Failed::usage("name the entity as TYPE ID, as in `ShoppingCart ada`")),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failed::Exit;

    fn name(entity_type: &str, id: Option<&str>) -> EntityName {
        EntityName { entity_type: entity_type.into(), id: id.map(String::from) }
    }

    #[test]
    fn an_entity_is_named_by_two_words_or_one_with_a_slash() {
        let ada = ("cart".to_string(), "ada".to_string());
        assert_eq!(split(name("cart", Some("ada"))), Ok(ada.clone()));
        assert_eq!(split(name("cart/ada", None)), Ok(ada));
        assert_eq!(split(name("cart/a/b", None)).unwrap().1, "a/b");
        assert_eq!(split(name("cart", Some(""))).unwrap().1, "");
        for typed in ["cart", "cart/", "/ada"] {
            assert_eq!(split(name(typed, None)).unwrap_err().exit, Exit::Usage);
        }
    }
}
