//! The media types of files, by their names.

const HTML: &str = "text/html";

fn media_type(path: &str) -> Option<&'static str> {
    Some(match extension(path)?.as_str() {
        "html" | "htm" => HTML,
        "css" => "text/css",
        "js" | "mjs" | "cjs" => "text/javascript",
        "txt" => "text/plain",
        "md" => "text/markdown",
        "csv" => "text/csv",
        "ics" => "text/calendar",
        "vcf" => "text/vcard",
        "vtt" => "text/vtt",
        "json" | "map" => "application/json",
        "jsonld" => "application/ld+json",
        "geojson" => "application/geo+json",
        "webmanifest" => "application/manifest+json",
        "yaml" | "yml" => "application/yaml",
        "xml" | "xsl" => "application/xml",
        "xhtml" => "application/xhtml+xml",
        "rss" => "application/rss+xml",
        "atom" => "application/atom+xml",
        "wasm" => "application/wasm",
        "pdf" => "application/pdf",
        "zip" => "application/zip",
        "gz" | "tgz" => "application/gzip",
        "m3u8" => "application/vnd.apple.mpegurl",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "apng" => "image/apng",
        "jpg" | "jpeg" => "image/jpeg",
        "gif" => "image/gif",
        "webp" => "image/webp",
        "avif" => "image/avif",
        "jxl" => "image/jxl",
        "bmp" => "image/bmp",
        "ico" => "image/x-icon",
        "woff" => "font/woff",
        "woff2" => "font/woff2",
        "ttf" => "font/ttf",
        "otf" => "font/otf",
        "mp3" => "audio/mpeg",
        "m4a" => "audio/mp4",
        "aac" => "audio/aac",
        "ogg" | "oga" | "opus" => "audio/ogg",
        "flac" => "audio/flac",
        "wav" => "audio/wav",
        "mp4" | "m4v" => "video/mp4",
        "webm" => "video/webm",
        "ogv" => "video/ogg",
        "mov" => "video/quicktime",
        "gltf" => "model/gltf+json",
        "glb" => "model/gltf-binary",
        _ => return None,
    })
}

fn extension(path: &str) -> Option<String> {
    Some(path.rsplit('/').next()?.rsplit_once('.')?.1.to_ascii_lowercase())
}

/// Text in another encoding than UTF-8 gets no charset, which would override the one that the file declares.
pub fn content_type(path: &str, content: &[u8]) -> String {
    let is_utf8 = || !content.contains(&0) && str::from_utf8(content).is_ok();
    match media_type(path) {
        Some(text) if text.starts_with("text/") && is_utf8() => format!("{text}; charset=utf-8"),
        Some(other) => other.into(),
        None if path.ends_with("apple-app-site-association") => "application/json".into(),
        None if extension(path).is_none() && is_utf8() => "text/plain; charset=utf-8".into(),
        None => "application/octet-stream".into(),
    }
}

/// Whether the name is that of a script, an image or the like. `users/ada.lovelace` is not.
pub fn is_asset(path: &str) -> bool {
    media_type(path).is_some_and(|known| known != HTML)
}

/// Whether the format has a compression of its own.
pub fn is_compressed(path: &str) -> bool {
    match media_type(path).and_then(|known| known.split_once('/')) {
        Some(("image", format)) => !matches!(format, "svg+xml" | "bmp" | "x-icon"),
        Some(("audio" | "video", _) | (_, "woff" | "woff2" | "pdf" | "zip" | "gzip")) => true,
        _ => false,
    }
}
