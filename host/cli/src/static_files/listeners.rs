//! Tells where a script runs by the events that it listens to.
//!
//! Cloudflare, Fastly and Deno took the event `fetch` from the service workers of browsers, so it proves neither side.
//! Bundlers wrap such a script in a function, so every depth counts.

use super::script_tokens::{ScriptToken, texts};

const SERVER_EVENTS: &[&str] = &["scheduled", "queue", "email", "tail"];
const BROWSER_EVENTS: &[&str] = &["install", "activate", "push", "notificationclick"];

#[derive(Debug, PartialEq, Eq)]
pub enum ListenerSide {
    Server,
    Browser,
    Either,
}

/// None if the script handles neither requests nor a server's events.
pub fn side(tokens: &[ScriptToken<'_>]) -> Option<ListenerSide> {
    let mut is_listener = false;
    let mut has_server_sign = false;
    let mut has_browser_sign = false;
    for at in 0..tokens.len() {
        let (before, rest) = tokens.split_at(at);
        match event_name(rest) {
            Some("fetch") => is_listener = true,
            Some(event) if BROWSER_EVENTS.contains(&event) => has_browser_sign = true,
            Some(event) if SERVER_EVENTS.contains(&event) && is_global(before) => {
                is_listener = true;
                has_server_sign = true;
            }
            _ => {}
        }
        match texts(rest) {
            [".", "respondWith", "("] | ["onfetch", "=", _] => is_listener = true,
            ["new", "HTMLRewriter" | "WebSocketPair", _]
            | ["caches", ".", "default"]
            | ["__STATIC_CONTENT", ..] => has_server_sign = true,
            ["oninstall" | "onactivate", "=", _]
            | ["skipWaiting", "(", _]
            | ["clients", ".", "claim"]
            | ["registration", ".", "scope"] => has_browser_sign = true,
            _ => {}
        }
    }
    if !is_listener {
        None
    } else if has_server_sign == has_browser_sign {
        Some(ListenerSide::Either)
    } else if has_server_sign {
        Some(ListenerSide::Server)
    } else {
        Some(ListenerSide::Browser)
    }
}

fn event_name<'a>(tokens: &[ScriptToken<'a>]) -> Option<&'a str> {
    let ["addEventListener", "(", name] = texts(tokens) else { return None };
    // Some minifiers write every string as a template.
    let quotes = ['"', '\'', '`'];
    name.strip_prefix(quotes)?.strip_suffix(quotes)
}

/// Whether the name after these tokens belongs to the global object.
fn is_global(before: &[ScriptToken<'_>]) -> bool {
    match before {
        [.., owner, dot] if dot.text == "." => matches!(owner.text, "self" | "globalThis"),
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::ListenerSide::{Browser, Either, Server};
    use super::side;
    use crate::static_files::script_tokens::tokens;

    #[test]
    fn only_a_further_sign_tells_the_side_of_a_listener() {
        for (text, wanted) in [
            ("addEventListener('fetch', answer)", Some(Either)),
            ("(()=>{self.addEventListener(`fetch`,a)})()", Some(Either)),
            ("self.onfetch = answer", Some(Either)),
            ("on(FETCH, (event) => event.respondWith(page))", Some(Either)),
            ("onfetch = a; const script = `self.skipWaiting()`", Some(Either)),
            ("onfetch = a; oninstall = b; cache = caches.default", Some(Either)),
            ("(()=>{addEventListener(\"scheduled\",a)})()", Some(Server)),
            ("onfetch = () => new HTMLRewriter()", Some(Server)),
            ("a.addEventListener('install', b); a.addEventListener('fetch', c)", Some(Browser)),
            ("player.addEventListener('queue', show)", None),
            ("show(\"addEventListener('fetch', a)\")", None),
        ] {
            assert_eq!(side(&tokens(text)), wanted, "{text}");
        }
    }
}
