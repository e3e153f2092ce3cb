//! Resolves abbreviated module digests, such as those that `wasm list` prints.

use anyhow::bail;
use api::modules::Modules;
use plugin::host::Digest;

use crate::http::HttpClient;

const PREFIX_DIGITS_MIN: usize = 4;
const DIGEST_DIGITS: usize = 64;

/// Whether the text could be an abbreviated digest.
pub(crate) fn is_prefix(text: &str) -> bool {
    (PREFIX_DIGITS_MIN..DIGEST_DIGITS).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Finds the uploaded module whose digest starts with `prefix`. More than one match is an error.
pub(crate) async fn find(api: &HttpClient, prefix: &str) -> anyhow::Result<Option<Digest>> {
    let listed: Modules = api.get_document("/api/v1/modules").await?;
    let digests: Vec<String> = listed.modules.into_iter().map(|module| module.sha256).collect();
    only_match(&digests, prefix)
}

fn only_match(digests: &[String], prefix: &str) -> anyhow::Result<Option<Digest>> {
    let prefix = prefix.to_ascii_lowercase();
    let found: Vec<&str> = digests
        .iter()
        .map(String::as_str)
        .filter(|digest| digest.starts_with(&prefix))
        .collect();
    if found.len() > 1 {
        bail!("digest prefix {prefix} is ambiguous: it matches {}", found.join(", "));
    }
    Ok(found.first().and_then(|digest| digest.parse::<Digest>().ok()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_must_match_exactly_one_module() {
        let (first, second) = ("abcd0000".repeat(8), "abcd1111".repeat(8));
        let list = [first.clone(), second.clone()];
        assert_eq!(only_match(&list, "ABCD1").unwrap().unwrap().to_string(), second);
        assert!(only_match(&list, "ffff").unwrap().is_none());
        assert!(only_match(&list, "abcd").unwrap_err().to_string().contains(&first));
    }
}
