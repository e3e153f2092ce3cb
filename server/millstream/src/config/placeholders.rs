//! Resolves placeholders in configuration values, like Kafka's built-in config providers (KIP-421, KIP-632, KIP-887).
//!
//! | placeholder | value |
//! |---|---|
//! | `${env:NAME}` | the environment variable |
//! | `${file:PATH:KEY}` | the key in that properties file |
//! | `${directory:PATH:NAME}` | the content of that file in that directory |
//!
//! Resolved text is not searched for further placeholders. A file with a key or certificates is passed on by its path, so that the node
//! notices a renewal.

use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use config::security::PEM_FILE_PREFIX;
use config::{
    Configs, DEFAULT_LOG_DIRECTORY, KeySupport, Scope, Setting, asks_for_security, decode_text, is_security_key, lookup,
};
use tracing::warn;

use super::{holds_data, read_bounded, read_properties};

const DIRECTORY_KEYS: [&str; 3] = ["log.dir", "log.dirs", "metadata.log.dir"];
const PEM_KEYS: [&str; 3] = [
    "ssl.keystore.key",
    "ssl.keystore.certificate.chain",
    "ssl.truststore.certificates",
];
const PROVIDER_PACKAGE: &str = "org.apache.kafka.common.config.provider.";

/// Returns the resolved form of every value that has placeholders.
///
/// # Errors
/// If a value that the node uses cannot be resolved.
pub(super) fn resolve(values: &Configs) -> anyhow::Result<Vec<Setting>> {
    let mut resolved = Vec::new();
    for (name, value) in values {
        if name == "log.dir" && values.contains_key("log.dirs") {
            continue;
        }
        let is_directory = DIRECTORY_KEYS.contains(&name.as_str());
        let literal = |path: &&str| (path.contains("${") || has_shell_syntax(path)) && holds_data(Path::new(path));
        if is_directory && let Some(path) = value.split(',').map(str::trim).find(literal) {
            warn!(
                "{name} is not expanded, because a directory literally named {path} holds this node's data; stop the node \
                 and move the data to the intended path"
            );
            continue;
        }
        let is_used = match is_security_key(name) {
            true => asks_for_security(values),
            false => lookup(Scope::Broker, name).is_some_and(|key| key.support == KeySupport::InEffect),
        };
        let expanded = match expand(value, is_security_key(name), values) {
            Ok(expanded) => match pem_file(name, value, values) {
                Some(path) => format!("{PEM_FILE_PREFIX}{}", path.display()),
                None => expanded,
            },
            // Release 0.1.0 accepted any text as a rack, and an upgrade must not stop such a node.
            Err(error) if name == "broker.rack" && is_existing_node(values) => {
                warn!("{name} is used literally: {error:#}");
                continue;
            }
            Err(error) if is_used => return Err(error.context(format!("invalid value for {name}"))),
            // For example, a key store password in a vault that this machine cannot reach.
            Err(_) => continue,
        };
        if is_directory && let Some(path) = expanded.split(',').map(str::trim).find(|path| has_shell_syntax(path)) {
            bail!(
                "invalid value for {name}: {path} is not expanded by a shell; write the full path without quotes, or use ${{env:NAME}}"
            );
        }
        if expanded != *value {
            resolved.push(Setting {
                name: name.clone(),
                value: expanded.trim().to_owned(),
            });
        }
    }
    Ok(resolved)
}

/// The file of a PEM value that is one placeholder of a directory provider.
fn pem_file(name: &str, value: &str, values: &Configs) -> Option<PathBuf> {
    let placeholder = value.trim().strip_prefix("${")?.strip_suffix('}')?;
    let (provider, argument) = placeholder.split_once(':')?;
    let (directory, file) = argument.split_once(':')?;

    let is_pem_file = PEM_KEYS.iter().any(|key| name.ends_with(key))
        && !placeholder.contains('}')
        && matches!(class_of(provider, values), "directory" | "DirectoryConfigProvider");
    is_pem_file.then(|| Path::new(directory).join(file))
}

/// Without the package of Kafka's own providers.
fn class_of<'a>(provider: &'a str, values: &'a Configs) -> &'a str {
    let class = values.get(&format!("config.providers.{provider}.class"));
    let class = class.map_or(provider, String::as_str);
    class.strip_prefix(PROVIDER_PACKAGE).unwrap_or(class)
}

fn is_existing_node(values: &Configs) -> bool {
    let directories = DIRECTORY_KEYS
        .iter()
        .filter_map(|key| values.get(*key))
        .flat_map(|list| list.split(','));
    directories
        .chain([DEFAULT_LOG_DIRECTORY])
        .any(|path| holds_data(Path::new(path.trim())))
}

/// Taken literally, such a path would put the data where nobody expects it.
fn has_shell_syntax(path: &str) -> bool {
    path.starts_with(['~', '$', '"', '\'']) || path.contains("/$")
}

pub(super) fn expand(value: &str, may_be_secret: bool, values: &Configs) -> anyhow::Result<String> {
    Ok(expand_with_parts(value, may_be_secret, values)?.0)
}

/// Also returns what each placeholder stands for.
pub(super) fn expand_with_parts(
    value: &str,
    may_be_secret: bool,
    values: &Configs,
) -> anyhow::Result<(String, Vec<String>)> {
    let mut expanded = String::new();
    let mut parts = Vec::new();
    let mut rest = value;
    while let Some((before, after)) = rest.split_once("${") {
        let (placeholder, after) = after.split_once('}').context("a placeholder has no closing brace")?;
        // A password can contain `${`, so an error quotes only what names a provider.
        let providers = values
            .get("config.providers")
            .map_or("", String::as_str)
            .split(',')
            .map(str::trim);
        let mut providers = providers.chain(["env", "file", "directory"]);
        ensure!(
            !may_be_secret
                || placeholder
                    .split_once(':')
                    .is_some_and(|(name, _)| providers.any(|it| it == name)),
            "a placeholder names none of config.providers; a value with `${{` must come from a provider, as in ${{env:NAME}}"
        );
        expanded.push_str(before);
        let part = look_up(placeholder, values).with_context(|| format!("cannot resolve ${{{placeholder}}}"))?;
        expanded.push_str(&part);
        parts.push(part);
        rest = after;
    }
    Ok((expanded + rest, parts))
}

fn look_up(placeholder: &str, values: &Configs) -> anyhow::Result<String> {
    let (provider, argument) = placeholder
        .split_once(':')
        .context("a placeholder needs a provider, as in ${env:NAME}")?;
    let listed = values.get("config.providers").map_or("", String::as_str);
    ensure!(
        listed.split(',').any(|name| name.trim() == provider),
        "add {provider} to config.providers"
    );
    let option = |name: &str| {
        values
            .get(&format!("config.providers.{provider}.{name}"))
            .map(String::as_str)
    };
    match class_of(provider, values) {
        "env" | "EnvVarConfigProvider" => {
            let name = argument.strip_prefix(':').unwrap_or(argument);
            if let Some(pattern) = option("param.allowlist.pattern") {
                let pattern =
                    regex_lite::Regex::new(&format!("^(?:{pattern})$")).context("invalid allowlist.pattern")?;
                ensure!(
                    pattern.is_match(name),
                    "{name} does not match the provider's allowlist.pattern"
                );
            }
            let value = std::env::var_os(name).with_context(|| format!("environment variable {name} is not set"))?;
            value
                .into_string()
                .ok()
                .with_context(|| format!("environment variable {name} is not valid UTF-8"))
        }
        "file" | "FileConfigProvider" => {
            let (path, key) = argument.split_once(':').context("expected PROVIDER:PATH:KEY")?;
            check_allowed(Path::new(path), option("param.allowed.paths"))?;
            let properties = read_properties(Path::new(path))?;
            properties
                .values()
                .get(key)
                .cloned()
                .with_context(|| format!("{path} has no key {key}"))
        }
        "directory" | "DirectoryConfigProvider" => {
            let (directory, name) = argument.split_once(':').context("expected PROVIDER:DIRECTORY:FILE")?;
            let path = Path::new(directory).join(name);
            check_allowed(&path, option("param.allowed.paths"))?;
            Ok(decode_text(&read_bounded(&path)?)?
                .trim_end_matches(['\r', '\n'])
                .to_owned())
        }
        class => bail!("config provider {class} is not supported; use env, file or directory"),
    }
}

fn check_allowed(path: &Path, allowed: Option<&str>) -> anyhow::Result<()> {
    let Some(allowed) = allowed.filter(|allowed| !allowed.is_empty()) else {
        return Ok(());
    };
    let real = path
        .canonicalize()
        .with_context(|| format!("cannot read {}", path.display()))?;
    let mut roots = allowed
        .split(',')
        .filter_map(|root| Path::new(root.trim()).canonicalize().ok());
    ensure!(
        roots.any(|root| real.starts_with(root)),
        "{} is outside the provider's allowed.paths",
        path.display()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use config::ServerProperties;

    use super::*;

    fn resolved(text: &str) -> Result<Vec<String>, String> {
        let settings =
            resolve(ServerProperties::from_file(text).unwrap().values()).map_err(|error| format!("{error:#}"))?;
        Ok(settings.into_iter().map(|setting| setting.value).collect())
    }

    #[test]
    fn each_provider_resolves_its_placeholders() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("values"), b"rack=z\xfcrich ${env:PATH}\r\n").unwrap();
        std::fs::write(directory.path().join("id"), "7\n").unwrap();
        let path = directory.path().display();
        let text = format!(
            "config.providers=env, f,directory\nconfig.providers.f.class={PROVIDER_PACKAGE}FileConfigProvider\n\
             config.providers.f.param.allowed.paths={path}\n\
             broker.rack=${{f:{path}/values:rack}}\nlog.dirs=/${{env:CARGO_PKG_NAME}}/${{directory:{path}:id}}/log"
        );
        assert_eq!(resolved(&text).unwrap(), ["zürich ${env:PATH}", "/millstream/7/log"]);
    }

    #[test]
    fn an_unresolved_value_is_rejected_with_its_key_and_the_cause() {
        for (value, cause) in [
            ("${env:NO_SUCH_VARIABLE}/log", "NO_SUCH_VARIABLE is not set"),
            ("${DATA}/log", "needs a provider"),
            ("${env:DATA/log", "no closing brace"),
            ("${other:x}", "add other to config.providers"),
            ("${vault:x}", "vault is not supported"),
            ("${file:/no/such/file:x}", "cannot read /no/such/file"),
            (
                "${file:/dev/null:x}\nconfig.providers.file.param.allowed.paths=/etc",
                "allowed.paths",
            ),
            (
                "${env:PATH}\nconfig.providers.env.param.allowlist.pattern=PA",
                "allowlist.pattern",
            ),
            ("/a, ~/log", "not expanded by a shell"),
            ("/a/$DATA/log", "not expanded by a shell"),
            ("$DATA/log", "not expanded by a shell"),
            ("\"/var/log\"", "without quotes"),
        ] {
            let error = resolved(&format!("config.providers=env,file,vault\nlog.dirs={value}")).unwrap_err();
            assert!(error.contains("log.dirs") && error.contains(cause), "{error}");
        }
        assert_eq!(resolved("log.dirs=/a\nlog.dir=$UNUSED"), Ok(Vec::new()));
        assert_eq!(resolved("ssl.key.password=${vault:x}"), Ok(Vec::new()));
    }

    #[test]
    fn an_error_quotes_no_part_of_a_password() {
        let file = |value| format!("listeners=SSL://:9092\nssl.key.password={value}");
        let errors = ["a${hunter", "a${hunter}", "a${hunter:2}"].map(|it| resolved(&file(it)).unwrap_err());
        let escape = ServerProperties::from_file(&file("hunter\\user"))
            .err()
            .unwrap()
            .to_string();
        for error in errors.into_iter().chain([escape]) {
            assert!(
                error.contains("ssl.key.password") && !error.contains("hunter"),
                "{error}"
            );
        }
    }

    #[test]
    fn a_literal_directory_that_holds_data_stays_in_use() {
        let directory = tempfile::tempdir().unwrap();
        let literal = directory.path().join("${env:CARGO_PKG_NAME}");
        let text = format!("config.providers=env\nlog.dirs={}", literal.display());
        std::fs::create_dir(&literal).unwrap();
        assert_eq!(resolved(&text).unwrap().len(), 1);
        std::fs::write(literal.join("meta.properties"), "").unwrap();
        assert_eq!(resolved(&text), Ok(Vec::new()));
    }
}
