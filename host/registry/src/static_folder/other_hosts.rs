//! The files that another host would run or obey, and that Stead could only publish.

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ForeignFile {
    ServerCode,
    Rules,
}

impl ForeignFile {
    /// Judges a file or a folder by its path alone.
    pub fn at(path: &str) -> Option<Self> {
        let is_code = |name: &str| {
            name.starts_with("_worker.js") || name == "_worker.bundle" || name.ends_with(".php")
        };
        if path.split('/').any(|name| name == "_worker.js")
            || path.rsplit('/').next().is_some_and(is_code)
        {
            return Some(Self::ServerCode);
        }
        let rules = [
            "_headers",
            "_redirects",
            "_routes.json",
            ".htaccess",
            "netlify.toml",
            "staticwebapp.config.json",
            "vercel.json",
            "web.config",
            "wrangler.json",
            "wrangler.jsonc",
            "wrangler.toml",
        ];
        rules.contains(&path).then_some(Self::Rules)
    }

    pub fn reason(self) -> &'static str {
        match self {
            Self::ServerCode => {
                "it is code for another host's server, which Stead does not run; export a handler instead"
            }
            Self::Rules => {
                "it has rules for another host, which Stead ignores; set headers and redirects in a handler or a proxy"
            }
        }
    }
}
