//! Notices when a file changes that the build of a project reads.
//!
//! These are its code, its .proto files, its settings, its static files, and what the code names in quotes: data files, and
//! code outside the project. Logs and notes are not among them, and for packages it has only the records of their
//! installation. It looks at the files again and again, which works on every disk and costs little.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::dev::{go_inputs, installed};
use crate::project::{Language, Project};
use crate::project_file::{PROJECT_FILE, ProjectFile};
use crate::{limits, static_files};

/// Folders that tools write, beside those whose names begin with a dot.
const NEVER_SOURCE: [&str; 2] = ["node_modules", "__pycache__"];
/// The same, but only at the top of a project. Further down, code may have such a name.
const OUTPUT: [&str; 4] = ["target", "dist", "build", "coverage"];
/// The SDKs' generators say so within this many bytes of a file's start.
const HEAD_BYTES: u64 = 1024;

pub struct SourceFiles {
    project: Project,
    /// The files that the source names, and the folders of the packages beside the project that it uses.
    named: BTreeSet<PathBuf>,
    /// The names of files in the strings of Python code, which joins paths from parts.
    file_names: HashSet<String>,
    seen: Versions,
    /// As the project's file names it.
    static_folder: Option<PathBuf>,
    seen_static: Versions,
    seen_packages: Versions,
}

/// When each file was written, and its size.
type Versions = BTreeMap<PathBuf, (Option<SystemTime>, u64)>;

impl SourceFiles {
    pub fn of(project: &Project) -> Self {
        let mut source = Self {
            project: project.clone(),
            named: BTreeSet::new(),
            file_names: HashSet::new(),
            seen: Versions::new(),
            static_folder: None,
            seen_static: Versions::new(),
            seen_packages: Versions::new(),
        };
        source.follow_names();
        source.note_packages();
        source
    }

    /// Takes the installed packages as they are now, and returns a file that shows their change.
    pub fn note_packages(&mut self) -> Option<PathBuf> {
        let mut now = Versions::new();
        for path in installed::records(&self.project) {
            if let Ok(metadata) = fs::metadata(&path) {
                now.insert(path, (metadata.modified().ok(), metadata.len()));
            }
        }
        let changed = difference(&self.seen_packages, &now);
        self.seen_packages = now;
        changed
    }

    /// Differs once a file has changed.
    pub fn stamp(&self) -> String {
        format!("{:?}", (self.look(), self.look_at_static()))
    }

    /// Differs once [`changed`](Self::changed) has found a change of more than static files.
    pub fn code_stamp(&self) -> String {
        format!("{:?}", (&self.seen, &self.seen_packages))
    }

    /// Returns a file that was written, created or deleted since the last call, once nothing else changes.
    pub async fn changed(&mut self) -> PathBuf {
        let mut found = None;
        loop {
            let (now, now_static) = (self.look(), self.look_at_static());
            match difference(&self.seen, &now)
                .or_else(|| difference(&self.seen_static, &now_static))
                .or_else(|| self.note_packages())
            {
                Some(path) => found = Some(path),
                None => {
                    if let Some(path) = found {
                        self.follow_names();
                        return path.strip_prefix(&self.project.dir).unwrap_or(&path).to_owned();
                    }
                }
            }
            (self.seen, self.seen_static) = (now, now_static);
            let looks = 1 + self.seen_static.len() / limits::STATIC_FILES_PER_LOOK;
            let pause = match found {
                Some(_) => limits::SOURCE_SETTLES_FOR,
                None => limits::SOURCE_LOOKED_AT_EVERY * looks as u32,
            };
            tokio::time::sleep(pause).await;
        }
    }

    fn static_root(&self) -> Option<PathBuf> {
        static_files::root(&self.project.dir, self.static_folder.as_ref()?).ok()
    }

    /// A folder that cannot be served looks empty, and the build says why.
    fn look_at_static(&self) -> Versions {
        let Some(root) = self.static_root() else { return Versions::new() };
        let mut versions = Versions::new();
        for (path, (_, metadata)) in static_files::list(&root).unwrap_or_default() {
            versions.insert(root.join(path), (metadata.modified().ok(), metadata.len()));
        }
        for path in static_files::rule_files(&self.project.dir, &root) {
            if let Ok(metadata) = fs::metadata(&path) {
                versions.insert(path, (metadata.modified().ok(), metadata.len()));
            }
        }
        versions
    }

    fn look(&self) -> Versions {
        self.look_at(self.named.iter().chain([&self.project.dir]).cloned().collect())
    }

    fn look_at(&self, mut paths: Vec<PathBuf>) -> Versions {
        let static_root = self.static_root();
        let mut versions = Versions::new();
        let mut visited = HashSet::new();
        while let Some(path) = paths.pop() {
            // Folders and files may be deleted meanwhile.
            let Ok(metadata) = fs::metadata(&path) else { continue };
            if metadata.is_file() {
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                let is_named = self.named.contains(&path) || self.file_names.contains(&*name);
                let is_static = static_root.as_ref().is_some_and(|root| path.starts_with(root));
                if (is_named || !is_static && self.is_code(&path)) && !is_generated(&path) {
                    versions.insert(path, (metadata.modified().ok(), metadata.len()));
                }
            // Links may lead in a circle.
            } else if !is_of_a_tool(&path)
                && fs::canonicalize(&path).is_ok_and(|real| visited.insert(real))
            {
                let entries = fs::read_dir(path).into_iter().flatten().flatten();
                paths.extend(entries.map(|entry| entry.path()).filter(|it| !self.is_left_out(it)));
            }
        }
        versions
    }

    /// Unless the source names it.
    fn is_left_out(&self, path: &Path) -> bool {
        let name = &*path.file_name().unwrap_or_default().to_string_lossy();
        // The build checks the types of TypeScript's tests.
        let is_tests = name == "tests" && self.project.language != Language::TypeScript;
        let is_at_top = path.parent() == Some(&self.project.dir);
        if self.project.language == Language::Go {
            // Any other folder may be a package.
            return name.starts_with('.')
                || name.ends_with("_test.go")
                || NEVER_SOURCE.contains(&name)
                || is_at_top && name == "vendor";
        }
        name.starts_with('.')
            || NEVER_SOURCE.contains(&name)
            || is_at_top && (is_tests || OUTPUT.contains(&name)) && name != self.project.name()
    }

    fn is_code(&self, file: &Path) -> bool {
        let language = self.project.language;
        let endings: &[&str] = match language {
            Language::Rust => &[".proto", ".rs"],
            Language::Python => &[".proto", ".py"],
            Language::Go => &[".proto", ".go"],
            Language::TypeScript => &[
                ".proto",
                ".ts",
                ".tsx",
                ".mts",
                ".cts",
                ".js",
                ".jsx",
                ".mjs",
                ".cjs",
                "tsconfig.json",
            ],
        };
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        [language.manifest(), PROJECT_FILE].contains(&&*name)
            || endings.iter().any(|ending| name.ends_with(ending))
    }

    /// Adds what the source names, and what that names. The build that follows reads these files as they are now.
    fn follow_names(&mut self) {
        let file = ProjectFile::read(&self.project.dir).ok().flatten();
        self.static_folder = file.and_then(|file| Some(file.static_files?.folder));
        self.seen_static = self.look_at_static();
        self.named.clear();
        self.file_names.clear();
        let mut read = HashSet::new();
        let mut added = Vec::new();
        loop {
            // A look at all files for each level of imports would take longer than the build.
            let is_whole = added.is_empty();
            let now = if is_whole { self.look() } else { self.look_at(std::mem::take(&mut added)) };
            let unread: Vec<_> = now
                .keys()
                .filter(|file| self.is_code(file) && read.insert((*file).clone()))
                .collect();
            if unread.is_empty() && is_whole {
                self.seen = now;
                return;
            }
            for file in unread {
                let text = fs::read(file).unwrap_or_default();
                let text = String::from_utf8_lossy(&text);
                for path in self.named_in(file, &text) {
                    if self.named.insert(path.clone()) {
                        added.push(path);
                    }
                }
                if file.extension().is_some_and(|ending| ending == "py") {
                    let names = strings(&text).filter_map(|path| path.rsplit('/').next());
                    self.file_names.extend(names.filter(|it| it.contains('.')).map(str::to_owned));
                }
            }
        }
    }

    fn named_in(&self, file: &Path, text: &str) -> Vec<PathBuf> {
        let manifest = self.project.language.manifest();
        let folder = file.parent().unwrap_or(file);
        let (mut places, mut compiled) = (Vec::new(), Vec::new());
        if self.project.language == Language::Go {
            places.extend(go_inputs::named_in(file, text));
        }
        for name in strings(text) {
            let name = name.trim_end_matches("?module").trim_end_matches("?raw");
            let is_relative = name.starts_with("./") || name.starts_with("../");
            if name.ends_with(".wasm") && is_relative {
                // A compiler writes it to its own folder, and may not have done so yet.
                compiled.push(folder.join(name));
            } else if file.ends_with(manifest) {
                // A workspace links its members into node_modules.
                let linked = folder.ancestors().map(|dir| dir.join("node_modules").join(name));
                let packages = linked.chain([folder.join(name.trim_start_matches("file:"))]);
                places.extend(packages.filter(|dir| dir.join(manifest).is_file()));
            } else if name.contains(['.', '/']) {
                // An import of TypeScript names the file that it would be compiled to, or has no ending.
                let path = folder.join(name);
                let imported = name.starts_with('.').then(|| path.with_extension("ts"));
                let files = [path, self.project.dir.join(name)].into_iter().chain(imported);
                let before = places.len();
                places.extend(files.filter(|file| file.is_file()));
                // A framework's build deletes its output before it writes it again.
                let is_missing = places.len() == before && !folder.join(name).exists();
                if is_relative && is_missing && Path::new(name).extension().is_some() {
                    compiled.push(folder.join(name));
                }
            }
        }
        let is_written_by_tools = |path: &PathBuf| {
            let mut own = path.ancestors().take_while(|dir| !self.project.dir.starts_with(dir));
            own.any(|dir| is_of_a_tool(dir) || dir.ends_with("node_modules"))
        };
        let found = places.into_iter().filter_map(|path| fs::canonicalize(path).ok());
        found.filter(|path| !is_written_by_tools(path)).chain(compiled).collect()
    }
}

/// All that may be a relative path in quotes.
fn strings(code: &str) -> impl Iterator<Item = &str> {
    code.split(['"', '\'']).filter(|name| !name.contains('\n') && !name.starts_with('/'))
}

/// Tools mark a cache, an environment of Python, or a folder that is all theirs.
fn is_of_a_tool(folder: &Path) -> bool {
    ["CACHEDIR.TAG", "pyvenv.cfg"].iter().any(|mark| folder.join(mark).exists())
        || fs::read_to_string(folder.join(".gitignore")).is_ok_and(|text| text.trim() == "*")
            && !folder.ends_with("proto")
}

/// The folders of generated code may also have the user's files, even the .proto files.
fn is_generated(file: &Path) -> bool {
    let is_of_go = file.to_string_lossy().ends_with(".pb.go");
    if !is_of_go && !file.iter().any(|part| part == "gen" || part == "proto") {
        return false;
    }
    let mut head = Vec::new();
    let _ = fs::File::open(file).and_then(|file| file.take(HEAD_BYTES).read_to_end(&mut head));
    let head = String::from_utf8_lossy(&head);
    (head.starts_with("// Generated from ") || head.starts_with(r#"""""#))
        && head.contains(" by `stead build`")
}

fn difference(before: &Versions, now: &Versions) -> Option<PathBuf> {
    let changed = now.iter().find(|(path, version)| before.get(*path) != Some(version));
    let deleted = || before.keys().find(|path| !now.contains_key(*path));
    changed.map(|(path, _)| path).or_else(deleted).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sdk::write;

    fn watched(dir: &Path) -> SourceFiles {
        SourceFiles::of(&Project {
            dir: dir.canonicalize().unwrap(),
            language: Language::TypeScript,
        })
    }

    #[test]
    fn a_link_to_a_parent_folder_is_not_followed_in_circles() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("index.ts"), "1").unwrap();
        std::os::unix::fs::symlink(dir.path(), dir.path().join("again")).unwrap();
        assert_eq!(watched(dir.path()).seen.len(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn only_changes_of_what_the_build_reads_are_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let app = dir.path().join("app");
        let write = |path: &str, text: &str| write(&app.join(path), text.as_bytes()).unwrap();
        let generated = "// Generated from cart.proto by `stead build`. Changes are lost.";
        write("src/gen/.gitignore", "# Written by `stead build`.\n/cart.js\n");
        write("package.json", r#"{"dependencies": {"member": "workspace:*"}}"#);
        write(
            "src/index.ts",
            r#"import "../../shared/a.js"; import "./prices.json"; import "./gen/cart.js""#,
        );
        write("node_modules/x/index.js", "");
        std::os::unix::fs::symlink("../../member", app.join("node_modules/member")).unwrap();
        let read = [
            "src/prices.json",
            "../shared/a.ts",
            "../member/package.json",
            "../member/b.ts",
            "src/gen/mine.ts",
            "src/target/a.ts",
        ];
        read.iter().for_each(|path| write(path, ""));
        let mut source = watched(&app);
        for path in [
            "coverage/sorter.js",
            "node_modules/x/index.js",
            ".stead/a.wasm",
            "dev.log",
            "src/out.json",
        ] {
            write(path, "1");
        }
        write("src/gen/cart.js", generated);
        let quiet = limits::SOURCE_LOOKED_AT_EVERY * 5;
        assert!(tokio::time::timeout(quiet, source.changed()).await.is_err());
        for path in read {
            write(path, "22");
            let changed = tokio::time::timeout(quiet, source.changed()).await.expect(path);
            assert!(changed.ends_with(path.trim_start_matches("../")), "{changed:?}");
        }
        fs::remove_file(app.join("src/index.ts")).unwrap();
        assert_eq!(source.changed().await, Path::new("src/index.ts"));
    }

    #[tokio::test(start_paused = true)]
    async fn an_imported_wasm_file_is_noticed_in_the_folder_of_its_compiler() {
        let dir = tempfile::tempdir().unwrap();
        let write =
            |path: &str, text: &str| write(&dir.path().join(path), text.as_bytes()).unwrap();
        write("src/index.ts", r#"import "../target/a.wasm"; import "../pkg/b.wasm?module""#);
        write("target/CACHEDIR.TAG", "");
        write("target/a.wasm", "1");
        write("pkg/.gitignore", "*");
        let mut source = watched(dir.path());
        for path in ["target/a.wasm", "pkg/b.wasm"] {
            write(path, "22");
            let changed =
                tokio::time::timeout(limits::SOURCE_LOOKED_AT_EVERY * 5, source.changed());
            assert!(changed.await.expect(path).ends_with(path));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn installed_packages_and_imported_files_change_the_code() {
        for (language, path) in [
            (Language::TypeScript, "node_modules/.package-lock.json"),
            (Language::TypeScript, "../pnpm-lock.yaml"),
            (Language::TypeScript, "build/server/index.js"),
            (Language::TypeScript, "notes.md"),
            (Language::Python, ".venv/lib/python3.13/site-packages/six-1.dist-info/RECORD"),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let app = dir.path().canonicalize().unwrap().join("app");
            let code = br#"import "./build/server/index.js"; import "./notes.md?raw""#;
            write(&app.join("index.ts"), code).unwrap();
            let mut source = SourceFiles::of(&Project { dir: app.clone(), language });
            for text in ["1", "22"] {
                let before = source.code_stamp();
                write(&app.join(path), text.as_bytes()).unwrap();
                let quiet = limits::SOURCE_LOOKED_AT_EVERY * 5;
                tokio::time::timeout(quiet, source.changed()).await.expect(path);
                assert_ne!(source.code_stamp(), before, "{path}");
            }
        }
    }

    #[test]
    fn a_go_build_reads_embedded_files_and_replaced_modules() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().canonicalize().unwrap();
        let read = [
            ("app/build/plan.go", ""),
            ("app/go.mod", "replace example.com/shared => ../shared"),
            ("app/main.go", "//go:embed rates.csv pages/*.html all:web\r\n"),
            ("app/pages/a.html", ""),
            ("app/rates.csv", ""),
            ("app/web/css/a.css", ""),
            ("shared/money.go", ""),
        ];
        let unread = [
            ("app/api/a.pb.go", "// Generated from a.proto by `stead build`."),
            ("app/main_test.go", ""),
            ("app/pages/notes.txt", ""),
        ];
        for (path, text) in read.iter().chain(&unread) {
            write(&dir.join(path), text.as_bytes()).unwrap();
        }
        let seen = SourceFiles::of(&Project { dir: dir.join("app"), language: Language::Go }).seen;
        assert_eq!(seen.into_keys().collect::<Vec<_>>(), read.map(|(path, _)| dir.join(path)));
    }

    #[test]
    fn a_python_module_may_have_its_generated_code_beside_its_proto_files() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().canonicalize().unwrap();
        for (path, text) in [
            ("app.py", r#"RATES = (HERE / "data" / "rates.csv").read_text()"#),
            ("data/rates.csv", ""),
            ("data/notes.txt", ""),
            ("proto/.gitignore", "# Written by `stead build`.\n/app.py\n"),
            ("proto/app.proto", ""),
            ("proto/app.py", "\"\"\"A title\n\nWritten by `stead build` from app.proto."),
            ("env/pyvenv.cfg", ""),
            ("env/lib/six.py", ""),
            ("tests/test_app.py", ""),
        ] {
            write(&dir.join(path), text.as_bytes()).unwrap();
        }
        let seen = SourceFiles::of(&Project { dir: dir.clone(), language: Language::Python }).seen;
        let wanted = ["app.py", "data/rates.csv", "proto/app.proto"].map(|path| dir.join(path));
        assert_eq!(seen.into_keys().collect::<Vec<_>>(), wanted);
    }
}
