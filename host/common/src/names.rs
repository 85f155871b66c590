//! Names as people type them: the end of a full name is enough, and a typing error gets a suggestion.

use crate::{Status, limits};

/// Names that are this far from what was typed, or nearer, are suggested.
const SIMILARITY_MIN: f64 = 0.8;

/// The name that is `typed`, or the only one that ends in it. None if there is none, an error if there are
/// several.
pub fn by_end<'a>(
    typed: &str,
    names: impl Iterator<Item = &'a str> + Clone,
) -> Result<Option<&'a str>, Status> {
    if let Some(exact) = names.clone().find(|name| *name == typed) {
        return Ok(Some(exact));
    }
    for same in [same_end, same_end_in_any_case] {
        let mut found: Vec<&str> = names.clone().filter(|name| same(name, typed)).collect();
        found.sort_unstable();
        match found.as_slice() {
            [] => {}
            [one] => return Ok(Some(one)),
            many => {
                return Err(Status::invalid_argument(format!(
                    "{typed} could be {}; write the full name",
                    many.join(" or ")
                )));
            }
        }
    }
    Ok(None)
}

/// `{what}; did you mean X? it has X, Y, Z`, the nearest first.
pub fn unknown<'a>(what: &str, typed: &str, names: impl Iterator<Item = &'a str>) -> String {
    let mut names: Vec<(f64, &str)> = names.map(|name| (similarity(name, typed), name)).collect();
    names.sort_by(|a, b| b.0.total_cmp(&a.0).then(a.1.cmp(b.1)));
    let hint = match names.first() {
        Some((near, best)) if *near >= SIMILARITY_MIN => format!("; did you mean {best}?"),
        _ => ";".to_owned(),
    };
    format!("{what}{hint} it has {}", listed(names.into_iter().map(|(_, name)| name)))
}

/// The name that somebody has probably meant.
pub fn meant<'a>(typed: &str, names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let nearest = names.map(|it| (similarity(it, typed), it)).max_by(|a, b| a.0.total_cmp(&b.0));
    nearest.filter(|(near, _)| *near >= SIMILARITY_MIN).map(|(_, name)| name)
}

/// The first of many names in one sentence.
pub fn listed<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let names: Vec<&str> = names.collect();
    let shown = names.iter().take(limits::NAMES_TOLD_MAX).copied().collect::<Vec<_>>().join(", ");
    match names.len().saturating_sub(limits::NAMES_TOLD_MAX) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// How near a name, or its last part, is to what was typed.
fn similarity(name: &str, typed: &str) -> f64 {
    if typed.len() > limits::NAME_COMPARED_BYTES_MAX {
        return 0.0;
    }
    let (name, typed) = (name.to_lowercase(), typed.to_lowercase());
    let last = |text: &str| text.rsplit('.').next().unwrap_or_default().to_owned();
    strsim::jaro_winkler(&name, &typed).max(strsim::jaro_winkler(&last(&name), &last(&typed)))
}

fn same_end(name: &str, typed: &str) -> bool {
    name.strip_suffix(typed).is_some_and(|rest| rest.ends_with('.'))
}

fn same_end_in_any_case(name: &str, typed: &str) -> bool {
    let (name, typed) = (name.to_lowercase(), typed.to_lowercase());
    name == typed || same_end(&name, &typed)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SERVICES: [&str; 4] =
        ["com.example.shoppingcart.ShoppingCart", "shop.v1.Cart", "shop.v2.Cart", "chat.Room"];

    fn find(typed: &str) -> Result<Option<&str>, String> {
        by_end(typed, SERVICES.into_iter()).map_err(|status| status.message)
    }

    #[test]
    fn a_name_of_any_length_is_not_compared() {
        let long = "a".repeat(limits::NAME_COMPARED_BYTES_MAX);
        assert_eq!(similarity(&long, &long), 1.0);
        assert_eq!(similarity(&long, &format!("{long}a")), 0.0);
    }

    #[test]
    fn the_end_of_a_name_is_enough_in_any_case() {
        for typed in ["com.example.shoppingcart.ShoppingCart", "ShoppingCart", "shoppingcart"] {
            assert_eq!(find(typed), Ok(Some(SERVICES[0])), "{typed}");
        }
        assert_eq!(find("v2.Cart"), Ok(Some("shop.v2.Cart")));
        assert_eq!(find("art"), Ok(None));
        let message = find("Cart").unwrap_err();
        assert_eq!(message, "Cart could be shop.v1.Cart or shop.v2.Cart; write the full name");
    }

    #[test]
    fn an_unknown_name_lists_the_nearest_first() {
        let message = unknown("no service ShopingCart", "ShopingCart", SERVICES.into_iter());
        assert!(
            message.starts_with(
                "no service ShopingCart; did you mean com.example.shoppingcart.ShoppingCart? it \
                 has com.example.shoppingcart.ShoppingCart, "
            ),
            "{message}"
        );
        let message = unknown("no service Zebra", "Zebra", SERVICES.into_iter());
        assert!(message.starts_with("no service Zebra; it has"), "{message}");
        let methods = ["AddItem", "GetCart", "RemoveItem"].into_iter();
        let message = unknown("no AddItm", "AddItm", methods);
        assert_eq!(message, "no AddItm; did you mean AddItem? it has AddItem, RemoveItem, GetCart");
    }
}
