//! Tells a server's code by its text.
//!
//! A library for both servers and browsers asks where it runs before it uses a server's modules. So only the top
//! level of a script counts.

use super::listeners::{self, ListenerSide};
use super::script_tokens::{ScriptToken, texts, tokens};

const SCHEMES: &[&str] = &["bun:", "cloudflare:", "fastly:", "jsr:", "node:", "npm:"];
const SERVER_MODULES: &str = "child_process fs http http2 https net tls dotenv express fastify koa \
    firebase-admin firebase-functions mongodb mongoose mysql mysql2 nodemailer pg next/server \
    @azure/functions @fastly/expressly @hono/node-server @netlify/functions @prisma/client @vercel/node";
const HANDLER_NAMES: &[&str] = &["GET", "POST", "PUT", "PATCH", "DELETE", "handler"];
const PYTHON_SERVERS: &[&str] = &["django", "fastapi", "flask", "quart", "starlette", "workers"];

pub fn ending(path: &str) -> String {
    path.rsplit_once('.').map_or("", |(_, ending)| ending).to_ascii_lowercase()
}

pub fn is_script(ending: &str) -> bool {
    matches!(ending, "js" | "mjs" | "cjs" | "jsx" | "ts" | "mts" | "cts" | "tsx")
}

/// `ending` is that of the file's name, in lower case.
pub fn is_server_code(ending: &str, text: &str) -> bool {
    match ending {
        "txt" | "md" => false,
        "py" => text.lines().any(imports_python_server),
        "asp" | "aspx" | "jsp" | "erb" => text.contains("<%"),
        "cgi" | "fcgi" => text.starts_with("#!"),
        "php" | "phtml" | "inc" => text.contains("<?php"),
        _ if is_script(ending) => is_server_script(&tokens(text)),
        _ => text.trim_start().starts_with("<?php"),
    }
}

/// Whether a source map contains a server's code.
pub fn maps_server_code(map: &str) -> bool {
    let Ok(map) = serde_json::from_str::<serde_json::Value>(map) else { return false };
    let Some(sources) = map["sourcesContent"].as_array() else { return false };
    sources.iter().filter_map(serde_json::Value::as_str).any(|source| is_server_code("js", source))
}

/// The files that a script imports by relative paths.
pub fn relative_imports(text: &str) -> Vec<&str> {
    let mut paths = Vec::new();
    let tokens = tokens(text);
    for at in 0..tokens.len() {
        let path = match texts(&tokens[at..]) {
            ["import" | "require", "("] => tokens.get(at + 2),
            ["import" | "from", _] => tokens.get(at + 1),
            _ => None,
        };
        paths.extend(path.and_then(ScriptToken::string).filter(|path| path.starts_with('.')));
    }
    paths
}

fn imports_python_server(line: &str) -> bool {
    let mut words = line.split([' ', '.', ',']);
    matches!(words.next(), Some("from" | "import"))
        && words.next().is_some_and(|name| PYTHON_SERVERS.contains(&name))
}

fn is_server_script(tokens: &[ScriptToken<'_>]) -> bool {
    let mut top_level = (0..tokens.len()).filter(|&at| tokens[at].depth == 0);
    top_level.any(|at| begins_with_sign(&tokens[at..]))
        || exports_worker(tokens)
        || listeners::side(tokens) == Some(ListenerSide::Server)
}

fn begins_with_sign(tokens: &[ScriptToken<'_>]) -> bool {
    let has_module_at =
        |at: usize| tokens.get(at).and_then(ScriptToken::string).is_some_and(is_server_module);
    let is_handler = |name: &str| name.starts_with("onRequest") || HANDLER_NAMES.contains(&name);
    match texts::<5>(tokens) {
        ["import" | "from", ..] => has_module_at(1),
        ["const" | "let" | "var", _, "=", "require", "("] => has_module_at(5),
        ["}", "=", "require", "(", _] => has_module_at(4),
        ["export", "async", "function", name, _]
        | ["export", "function", name, ..]
        | ["export", "const", name, "=", "async" | "("]
        | ["exports", ".", name, "=", _] => is_handler(name),
        ["Deno" | "Bun", ".", "serve", "(", _]
        | ["=", "new", "Hono", ..]
        | ["(", "req", ",", "res", ")"] => true,
        _ => false,
    }
}

fn is_server_module(name: &str) -> bool {
    let is_part_of = |module: &str| {
        name.strip_prefix(module).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    SCHEMES.iter().any(|scheme| name.starts_with(scheme))
        || SERVER_MODULES.split(' ').any(is_part_of)
}

/// Whether the default export is an object with `fetch`, or the app of a framework for Workers.
fn exports_worker(tokens: &[ScriptToken<'_>]) -> bool {
    let mut rests = (0..tokens.len()).map(|at| &tokens[at..]);
    let exported = rests.clone().find_map(|rest| match texts(rest) {
        ["export", "default", name] | [name, "as", "default"] => Some(name),
        _ => None,
    });
    let Some(exported) = exported else { return false };
    rests.any(|rest| match texts(rest) {
        ["export", "default", "{"] => has_fetch(&rest[2..]),
        [name, "=", "{"] if name == exported && rest[0].depth == 0 => has_fetch(&rest[2..]),
        ["get", "executionCtx", "("] => true,
        _ => false,
    })
}

fn has_fetch(object: &[ScriptToken<'_>]) -> bool {
    let mut inside = object.windows(2).take_while(|pair| pair[1].depth > 0);
    inside.any(|pair| pair[1].depth == 1 && matches!(texts(pair), ["{" | "," | "async", "fetch"]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_code_of_servers_is_recognised() {
        for (ending, text) in [
            ("mjs", "/* it's */ import{env as e}from\"cloudflare:workers\""),
            ("js", "const quote = /['/]/, a = `${{ b: 1 }.b}'`; const app = require('express')()"),
            ("cjs", "const { readFile } = require('fs/promises')"),
            ("js", "export default { async fetch(request, env) {} }"),
            ("js", "var a={queue(){},fetch:b.fetch};export{a as default};"),
            ("js", "class C{get executionCtx(){}};export{app as default}"),
            ("js", "exports.handler = async () => {}"),
            ("js", "module.exports = (req, res) => {}"),
            ("ts", "export async function POST(request: Request) {}"),
            ("ts", "Deno.serve(() => new Response())"),
            ("js", "import { env } from 'fastly:env'"),
            ("bak", "\n<?php $key = 1;"),
            ("py", "import os\r\nfrom flask import Flask"),
        ] {
            assert!(is_server_code(ending, text), "{text}");
        }
    }

    #[test]
    fn samples_and_the_code_of_browsers_are_not() {
        for (ending, text) in [
            ("js", "export default `${a}\nimport fs from 'node:fs'`"),
            ("js", "// import fs from 'fs'\nshow('it\\'s Deno.serve(a)')"),
            ("js", "if (isNode) { var fs = require('fs') }"),
            ("js", "export default { load() { fetch('/a') }, save: () => fetch('/b') }"),
            ("js", "import a from 'https://cdn.test/a.js'; export const GET = 'GET'"),
            ("js", "self.addEventListener('fetch', (event) => event.respondWith(cached))"),
            ("txt", "<?php"),
            ("sh", "#!/bin/sh"),
        ] {
            assert!(!is_server_code(ending, text), "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn stray_signs_are_no_server(text in r#"[aé€'"`/*$\\{}\[\]=\n ]{0,40}"#) {
            assert!(!is_server_code("js", &text));
        }
    }
}
