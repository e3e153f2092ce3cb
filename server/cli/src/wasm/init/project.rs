//! The files of a new project. The binary embeds them from `plugins/` and `wit/`.

use super::Kind;
use crate::wasm::language::Language;

/// The text of a file, by the parts of its path from the repository's root.
macro_rules! embed {
    ($($part:literal),+) => {
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../", $($part),+))
    };
}

/// The names and texts of an SDK's files.
macro_rules! sdk {
    ($language:literal: $($name:literal),+) => {
        &[$(($name, embed!("plugins/sdk/", $language, "/", $name))),+]
    };
}

/// The source of an example in a language, and its test file.
macro_rules! example {
    ($language:expr, $name:literal, $python_name:literal) => {
        (
            match $language {
                Language::Rust => embed!("plugins/examples/", $name, "/src/lib.rs"),
                Language::Javascript | Language::Typescript => embed!("plugins/sdk/javascript/examples/", $name, ".js"),
                Language::Python => embed!("plugins/sdk/python/examples/", $python_name, ".py"),
                Language::Go => embed!("plugins/sdk/go/examples/", $name, "/main.go"),
            },
            embed!("plugins/cases/", $name, ".yaml"),
        )
    };
}

type Files = &'static [(&'static str, &'static str)];

pub(crate) const WIT: &str = embed!("wit/millstream.wit");
/// How the Rust SDK finds the WIT in the repository.
const WIT_FROM_RUST_SDK: &str = "../../../wit";

const RUST_MANIFEST: &str = r#"[package]
name = "plugin"
version = "0.1.0"
edition = "2024"

[lib]
crate-type = ["cdylib"]

[dependencies]
millstream-sdk = { path = "sdk" }
serde = "1"
serde_json = { version = "1", features = ["float_roundtrip", "preserve_order"] }

[profile.release]
lto = true
panic = "abort"
strip = "debuginfo"

[workspace]
"#;

/// The SDK's own manifest inherits from the repository's workspace, so a project cannot use it.
const RUST_SDK_MANIFEST: &str = r#"[package]
name = "millstream-sdk"
version = "0.1.0"
edition = "2024"
license = "Apache-2.0"

[package.metadata.millstream]
target = "wasm32-wasip2"

[dependencies]
wit-bindgen = { version = "0.63.0", default-features = false, features = ["macros", "realloc", "std"] }

[build-dependencies]
wit-component = { version = "0.262.0", default-features = false }
wit-parser = "0.262.0"
"#;

const JAVASCRIPT_MANIFEST: &str = r#"{
  "private": true,
  "type": "module",
  "millstream": { "bigint": true },
  "dependencies": { "millstream": "file:sdk" },
  "devDependencies": { "@types/node": "20.19.43", "typescript": "5.9.3" }
}
"#;

/// Gives an editor and `tsc` the types in the SDK's comments.
const TYPESCRIPT_CONFIG: &str = r#"{
  "compilerOptions": {
    "allowJs": true,
    "paths": { "millstream": ["./sdk/index.js"] },
    "module": "preserve",
    "target": "es2024",
    "lib": ["es2024"],
    "types": ["node"],
    "strict": true,
    "skipLibCheck": true,
    "noEmit": true
  },
  "include": ["plugin.*s"]
}
"#;

const GO_MANIFEST: &str =
    "module plugin-example\n\ngo 1.25\n\nrequire millstream v0.0.0\n\nreplace millstream => ./sdk\n";

/// Paths within the project and their texts.
pub(super) fn files(language: Language, kind: Kind) -> Vec<(String, String)> {
    let (source, cases) = match kind {
        Kind::Transform => example!(language, "route-by-text", "route_by_text"),
        Kind::Aggregator => example!(language, "sum-field", "sum_field"),
        Kind::Joiner => example!(language, "json-pairs", "json_pairs"),
        Kind::Validator => example!(language, "required-fields", "required_fields"),
        Kind::Partitioner => example!(language, "dedicated-keys", "dedicated_keys"),
        Kind::Serde => example!(language, "packed-reading", "packed_reading"),
    };
    let common = [
        (language.source(), source),
        ("test.yaml", cases),
        ("sdk/wit/millstream.wit", WIT),
    ];
    let own = common.iter().chain(manifests(language));
    let own = own.map(|(name, text)| ((*name).to_owned(), (*text).to_owned()));
    let sdk = sdk(language).iter();
    own.chain(sdk.map(|(name, text)| (format!("sdk/{name}"), text.replace(WIT_FROM_RUST_SDK, "wit"))))
        .collect()
}

fn manifests(language: Language) -> Files {
    match language {
        Language::Rust => &[
            ("Cargo.toml", RUST_MANIFEST),
            ("sdk/Cargo.toml", RUST_SDK_MANIFEST),
            (".gitignore", "/plugin.wasm\n/target/\n"),
        ],
        Language::Javascript | Language::Typescript => &[
            ("package.json", JAVASCRIPT_MANIFEST),
            ("tsconfig.json", TYPESCRIPT_CONFIG),
            (".gitignore", "/plugin.wasm\n/build/\n/node_modules/\n"),
        ],
        Language::Python => &[
            ("requirements.txt", "componentize-py==0.25.1\ntzdata\n"),
            (".gitignore", "/plugin.wasm\n/build/\n/.venv/\n__pycache__/\n"),
        ],
        Language::Go => &[("go.mod", GO_MANIFEST), (".gitignore", "/plugin.wasm\n/build/\n")],
    }
}

fn sdk(language: Language) -> Files {
    match language {
        Language::Rust => sdk!("rust":
            "build.rs", "src/bindings.rs", "src/calendar.rs", "src/glue.rs", "src/host.rs", "src/joiner.rs",
            "src/keying.rs", "src/lib.rs", "src/output.rs", "src/partitioner.rs", "src/plugin.rs", "src/rows.rs",
            "src/schemas.rs", "src/serde.rs", "src/store.rs", "src/timers.rs", "src/transform.rs", "src/validator.rs",
            "src/window_aggregator.rs"
        ),
        Language::Javascript | Language::Typescript => sdk!("javascript":
            "package.json", "build.js", "compiler/bundle.js", "compiler/component.js", "errors.js", "exports.js",
            "host.js", "index.js", "json.js", "output.js", "plugin.js", "rows.js", "runtime/buffer.js",
            "runtime/console.js", "runtime/crypto.js", "runtime/date.js", "runtime/encoding.js", "runtime/globals.js",
            "runtime/intl.js", "runtime/intl/collation.js", "runtime/intl/data.json", "runtime/intl/dates.js",
            "runtime/intl/layouts.js", "runtime/intl/locales.js", "runtime/intl/numbers.js", "runtime/intl/zones.js",
            "runtime/inspect.js", "runtime/random.js", "runtime/snapshot.js", "runtime/zlib.js", "stored.js", "text.js",
            "compiler/warnings.js", "runtime/code-pages.js", "runtime/intl/digits.js", "runtime/intl/plurals.js",
            "runtime/intl/segments.js", "runtime/intl/words.js", "runtime/node/assert.js", "runtime/node/ciphers.js",
            "runtime/node/equality.js", "runtime/node/mime.js", "runtime/node/net.js", "runtime/node/querystring.js",
            "runtime/node/string-decoder.js", "runtime/node/url.js", "runtime/node/util.js", "compiler/late.js",
            "runtime/late/aes.js", "runtime/late/graphemes.js", "runtime/late/hashes.js", "runtime/node/codes.js",
            "runtime/url.js", "runtime/promises.js", "runtime/top-level.js"
        ),
        Language::Python => sdk!("python":
            "millstream/__init__.py", "millstream/build.py", "millstream/definitions.py", "millstream/errors.py",
            "millstream/exports.py", "millstream/files.py", "millstream/host.py", "millstream/imports.py",
            "millstream/libraries.py", "millstream/output.py", "millstream/plain_json.py", "millstream/plugins.py",
            "millstream/printing.py", "millstream/program.py", "millstream/project.py", "millstream/rows.py",
            "millstream/sandbox.py", "millstream/snapshot.py", "millstream/storage.py", "millstream/varying.py",
            "millstream/py.typed"
        ),
        Language::Go => sdk!("go":
            "go.mod", "abi.go", "aggregator.go", "call.go", "host.go", "joiner.go", "output.go", "partitioner.go",
            "plugin.go", "rows.go", "serde.go", "store.go", "transform.go", "validator.go", "internal/stored/plain.go",
            "internal/stored/reader.go", "internal/stored/result.go", "internal/stored/stored.go",
            "internal/stored/types.go", "internal/stored/writer.go"
        ),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn every_source_file_of_an_sdk_is_embedded() {
        let sdks = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../plugins/sdk");
        for (language, folder, ending) in [
            (Language::Rust, "rust/src", ".rs"),
            (Language::Javascript, "javascript", ".js"),
            (Language::Python, "python/millstream", ".py"),
            (Language::Go, "go", ".go"),
        ] {
            for entry in std::fs::read_dir(sdks.join(folder)).unwrap() {
                let name = entry.unwrap().file_name().into_string().unwrap();
                let is_embedded = sdk(language).iter().any(|(path, _)| Path::new(path).ends_with(&name));
                assert!(is_embedded || !name.ends_with(ending), "{folder}/{name}");
            }
        }
    }

    #[test]
    fn the_copied_rust_sdk_has_the_dependencies_of_the_original() {
        let original = embed!("plugins/sdk/rust/Cargo.toml")
            .split_once("[dependencies]")
            .unwrap()
            .1;
        for name in original
            .lines()
            .filter_map(|line| line.strip_suffix(".workspace = true"))
        {
            let mut versions = embed!("plugins/Cargo.toml").lines();
            let line = versions.find(|line| line.starts_with(&format!("{name} = "))).unwrap();
            assert!(RUST_SDK_MANIFEST.contains(line), "{line}");
        }
    }
}
