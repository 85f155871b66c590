//! The files of new projects. Their source is in `host/cli/templates`, where names that begin with `_` keep tools from taking
//! a template for a project.

use crate::project::Language;

macro_rules! template {
    ($folder:literal: $($path:literal from $source:literal),+ $(,)?) => {
        &[$(($path, include_str!(concat!("../../templates/", $folder, "/", $source)))),+]
    };
}

type Files = &'static [(&'static str, &'static str)];

const RUST: Files = template!("rust":
    ".gitignore" from "_gitignore",
    "Cargo.toml" from "_Cargo.toml",
    "README.md" from "README.md",
    "build.rs" from "build.rs",
    "proto/my_sample.proto" from "../proto/my_sample.proto",
    "proto/my_sample_stored.proto" from "../proto/my_sample_stored.proto",
    "stead.project.toml" from "../stead.project.toml",
    "src/lib.rs" from "src/lib.rs",
    "src/tests.rs" from "src/tests.rs",
);

const TYPESCRIPT: Files = template!("typescript":
    ".gitignore" from "_gitignore",
    ".npmrc" from "_npmrc",
    "README.md" from "README.md",
    "package.json" from "_package.json",
    "proto/my_sample.proto" from "../proto/my_sample.proto",
    "proto/my_sample_stored.proto" from "../proto/my_sample_stored.proto",
    "stead.project.toml" from "../stead.project.toml",
    "src/index.ts" from "src/index.ts",
    "tests/my-sample.test.ts" from "tests/my-sample.test.ts",
    "tsconfig.json" from "_tsconfig.json",
);

const PYTHON: Files = template!("python":
    ".gitignore" from "_gitignore",
    "README.md" from "README.md",
    "proto/my_sample.proto" from "../proto/my_sample.proto",
    "proto/my_sample_stored.proto" from "../proto/my_sample_stored.proto",
    "stead.project.toml" from "../stead.project.toml",
    "pyproject.toml" from "_pyproject.toml",
    "src/my_sample/__init__.py" from "src/my_sample/__init__.py",
    "tests/conftest.py" from "tests/conftest.py",
    "tests/test_my_sample.py" from "tests/test_my_sample.py",
);

const GO: Files = template!("go":
    ".gitignore" from "_gitignore",
    "README.md" from "README.md",
    "go.mod" from "_go.mod",
    "go.sum" from "_go.sum",
    "main.go" from "main.go",
    "main_test.go" from "main_test.go",
    "proto/my_sample.proto" from "../proto/my_sample.proto",
    "proto/my_sample_stored.proto" from "../proto/my_sample_stored.proto",
    "stead.project.toml" from "../stead.project.toml",
);

/// Paths and texts.
pub fn files(language: Language) -> Files {
    match language {
        Language::Rust => RUST,
        Language::TypeScript => TYPESCRIPT,
        Language::Python => PYTHON,
        Language::Go => GO,
    }
}
