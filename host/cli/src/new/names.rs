//! The names in a project, made from the one that the user chose.

use crate::limits;
use crate::new::templates;
use crate::project::Language;

/// Keywords of a language, and modules or packages that such a name would hide.
const TAKEN: [&str; 80] = [
    "abstract", "alloc", "and", "as", "assert", "async", "await", "become", "box", "break", "case",
    "catch", "class", "const", "continue", "core", "crate", "debugger", "def", "default", "del",
    "delete", "do", "dyn", "elif", "else", "enum", "except", "export", "extends", "extern",
    "false", "final", "finally", "fn", "for", "from", "function", "global", "google", "if", "impl",
    "import", "in", "is", "lambda", "let", "loop", "macro", "match", "mod", "move", "mut", "new",
    "none", "not", "null", "or", "pass", "proto", "pub", "raise", "ref", "return", "self",
    "static", "std", "stead", "struct", "super", "switch", "test", "this", "trait", "true", "try",
    "type", "use", "while", "with",
];

/// Modules of Python itself, which a package of the same name would hide, or be hidden by.
const PYTHON_MODULES: &str = "\
    abc aifc antigravity argparse array ast asynchat asyncio asyncore atexit audioop base64 bdb binascii \
    bisect builtins bz2 calendar cgi cgitb chunk cmath cmd code codecs codeop collections colorsys \
    compileall concurrent configparser contextlib contextvars copy copyreg crypt csv ctypes curses \
    dataclasses datetime dbm decimal difflib dis distutils doctest email encodings ensurepip enum errno \
    faulthandler fcntl filecmp fileinput fnmatch fractions ftplib functools gc genericpath getopt \
    getpass gettext glob graphlib grp gzip hashlib heapq hmac html http idlelib imaplib imghdr imp \
    importlib inspect io ipaddress itertools json keyword lib2to3 linecache locale logging lzma mailbox \
    mailcap marshal math mimetypes mmap modulefinder msilib msvcrt multiprocessing netrc nis nntplib \
    ntpath nturl2path numbers opcode operator optparse os ossaudiodev pathlib pdb pickle pickletools \
    pipes pkgutil platform plistlib poplib posix posixpath pprint profile pstats pty pwd pyclbr pydoc \
    pyexpat queue quopri random re readline reprlib resource rlcompleter runpy sched secrets select \
    selectors shelve shlex shutil signal site smtpd smtplib sndhdr socket socketserver spwd sqlite3 ssl \
    stat statistics string stringprep struct subprocess sunau symtable sys sysconfig syslog tabnanny \
    tarfile telnetlib tempfile termios textwrap this threading time timeit tkinter token tokenize \
    tomllib trace traceback tracemalloc tty turtle turtledemo types typing unicodedata unittest urllib \
    uu uuid venv warnings wave weakref webbrowser winreg winsound wsgiref xdrlib xml xmlrpc zipapp \
    zipfile zipimport zlib zoneinfo";

/// Packages in the environment of a Python project, and its own folder of tests.
const PYTHON_PACKAGES: &str = "componentize-py hatchling iniconfig packaging pip pluggy py pygments pytest setuptools tests wasmtime";

/// Names that Go refuses for a package that is imported, or for its folder.
const GO_NAMES: [&str; 4] = ["internal", "main", "testdata", "vendor"];

pub struct ProjectNames {
    /// `tea-shop`
    hyphens: String,
    /// `tea_shop`
    underscores: String,
    /// `TeaShop`
    capitals: String,
}

impl ProjectNames {
    /// The error is a sentence for the user.
    pub fn of(name: &str, language: Option<Language>) -> Result<Self, String> {
        let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        let words: Vec<&str> = name.split('-').collect();
        let refused =
            |advice| format!("a project cannot be called {name:?}; {advice}, as in tea-shop");
        if name.is_empty() || !name.chars().all(is_allowed) {
            return Err(refused("use lower-case letters, digits and hyphens"));
        }
        if !name.starts_with(|c: char| c.is_ascii_lowercase()) {
            return Err(refused("begin the name with a letter"));
        }
        if words.contains(&"") {
            return Err(refused("put each hyphen between two words"));
        }
        if name.len() > limits::PROJECT_NAME_BYTES_MAX {
            let max = limits::PROJECT_NAME_BYTES_MAX;
            return Err(format!("the name has {} letters; it may have {max}", name.len()));
        }
        let is_of_go = language == Some(Language::Go) && GO_NAMES.contains(&name);
        if TAKEN.contains(&name) || is_of_go {
            return Err(format!("{name} has a meaning of its own in code; choose another name"));
        }
        let is_module = || PYTHON_MODULES.split(' ').any(|module| module == name);
        if language == Some(Language::Python) && is_module() {
            return Err(format!("{name} is a module of Python itself; choose another name"));
        }
        if language == Some(Language::Python) && PYTHON_PACKAGES.split(' ').any(|it| it == name) {
            return Err(format!(
                "the name {name} collides with a Python package that the project needs; choose another name"
            ));
        }
        let capital = |word: &&str| format!("{}{}", word[..1].to_ascii_uppercase(), &word[1..]);
        let mut capitals: String = words.iter().map(capital).collect();
        if language == Some(Language::Go) {
            capitals = as_in_go(&capitals);
        }
        if language.is_some_and(|language| is_in_template(&capitals, language)) {
            capitals.push_str("Service");
        }
        Ok(Self { hyphens: name.to_owned(), underscores: words.join("_"), capitals })
    }

    /// Replaces the names of the template.
    pub fn put_into(&self, text: &str) -> String {
        text.replace("my-sample", &self.hyphens)
            .replace("my_sample", &self.underscores)
            .replace("MySample", &self.capitals)
    }
}

/// protoc-gen-go begins a new word after a digit: `B2b` becomes `B2B`.
fn as_in_go(name: &str) -> String {
    let mut written = String::new();
    for letter in name.chars() {
        let follows_digit = written.ends_with(|last: char| last.is_ascii_digit());
        written.push(if follows_digit { letter.to_ascii_uppercase() } else { letter });
    }
    written
}

/// Whether the code of a new project means something else by this name, such as `Events` or `Map`.
fn is_in_template(name: &str, language: Language) -> bool {
    let is_code = |path: &str| [".rs", ".ts", ".py"].iter().any(|ending| path.ends_with(ending));
    let files = templates::files(language).iter().filter(|(path, _)| is_code(path));
    let is_comment = |line: &&str| line.trim_start().starts_with(['/', '*', '"']);
    let lines = files.flat_map(|(_, text)| text.lines()).filter(|line| !is_comment(line));
    lines.flat_map(|line| line.split(|it: char| !it.is_alphanumeric())).any(|word| word == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_the_name_is_replaced() {
        let names = ProjectNames::of("tea-shop2", None).unwrap();
        let text = names.put_into("my-sample my_sample.MySample AddToMySample");
        assert_eq!(text, "tea-shop2 tea_shop2.TeaShop2 AddToTeaShop2");
        let numbered = ProjectNames::of("shop-2", None).unwrap();
        assert_eq!(numbered.put_into("my-sample my_sample.MySample"), "shop-2 shop_2.Shop2");
    }

    #[test]
    fn the_service_hides_no_name_that_the_code_uses() {
        let service = |name, language| ProjectNames::of(name, Some(language)).unwrap().capitals;
        assert_eq!(service("events", Language::Rust), "EventsService");
        assert_eq!(service("map", Language::TypeScript), "MapService");
        assert_eq!(service("context", Language::Python), "ContextService");
        assert_eq!(service("handlers", Language::Rust), "Handlers");
        assert_eq!(service("b2b", Language::Go), "B2B");
        let refusal = ProjectNames::of("pytest", Some(Language::Python)).err().unwrap();
        assert!(refusal.contains("collides with a Python package"), "{refusal}");
    }

    #[test]
    fn names_that_code_cannot_have_are_refused() {
        for (names, reason) in [
            (&["", "Cart", "caf\u{e9}", "a b", "../x"][..], "lower-case letters"),
            (&["1cart", "-cart"], "begin the name with a letter"),
            (&["tea--shop", "tea-"], "between two words"),
        ] {
            for name in names {
                let error = ProjectNames::of(name, None).err().unwrap();
                assert!(error.contains(reason), "{error}");
            }
        }
        assert!(ProjectNames::of("class", None).err().unwrap().contains("meaning of its own"));
        assert!(ProjectNames::of(&"a".repeat(51), None).err().unwrap().ends_with("it may have 50"));
        assert!(TAKEN.is_sorted());
        let python = |name| ProjectNames::of(name, Some(Language::Python)).err();
        assert!(python("queue").unwrap().contains("module of Python") && python("cart").is_none());
    }
}
