//! Serves the web UI files embedded in the binary.
//!
//! Paths that do not look like files return `index.html`, which routes on the client. A binary built without the UI
//! returns an error.

use axum::http::header::{
    CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, IF_NONE_MATCH, VARY,
};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};

use crate::problem::Problem;

/// Allows only same-origin resources. Forbids inline code and framing.
const CONTENT_SECURITY: &str =
    "default-src 'self'; object-src 'none'; base-uri 'self'; form-action 'none'; frame-ancestors 'none'";
const PAGE: &str = "index.html";
/// The element of the built page that all its URLs are relative to.
const BASE: &str = r#"<base href="/ui/">"#;
/// Files under this prefix have a content hash in their name.
const HASHED: &str = "assets/";

/// An embedded file.
#[derive(Debug)]
pub(crate) struct File {
    /// The path relative to the UI's root.
    name: &'static str,
    /// The content hash.
    hash: &'static str,
    plain: &'static [u8],
    gzip: Option<&'static [u8]>,
}

/// The embedded files, sorted by name.
pub(crate) const FILES: &[File] = include!(concat!(env!("OUT_DIR"), "/web_ui_files.rs"));

/// Serves the file at `path`, or `index.html` for a page path.
pub(crate) fn answer(files: &[File], path: &str, headers: &HeaderMap) -> Result<Response, Problem> {
    let find = |name: &str| files.iter().find(|file| file.name == name);
    let Some(page) = find(PAGE) else {
        let detail = "this program was built without the UI; run `make web-ui` and rebuild it";
        return Err(Problem::not_found("ui_not_built", detail));
    };
    let file = match find(path) {
        Some(file) => file,
        None if path.starts_with(HASHED) || looks_like_file(path) => {
            let detail = format!("the UI has no file {path}; reload the page if Millstream was upgraded");
            return Err(Problem::of_status(StatusCode::NOT_FOUND, detail));
        }
        None => page,
    };
    Ok(serve(file, path, headers))
}

/// Whether an unknown path looks like a file. A topic can be named `a.svg`, but the path of its page contains a slash.
fn looks_like_file(path: &str) -> bool {
    !path.contains('/') && path.contains('.')
}

/// The page with a base URL relative to `path`, so that it works under any path prefix of a reverse proxy.
fn page_at(page: &File, path: &str) -> String {
    let href = match path.matches('/').count() {
        0 => "./".to_owned(),
        depth => "../".repeat(depth),
    };
    String::from_utf8_lossy(page.plain).replacen(BASE, &format!(r#"<base href="{href}">"#), 1)
}

fn serve(file: &File, path: &str, headers: &HeaderMap) -> Response {
    let compressed = file
        .gzip
        .filter(|_| file.name != PAGE && crate::compression::accepts_gzip(headers));
    let suffix = if compressed.is_some() { "-gzip" } else { "" };
    let tag = format!("\"{}{suffix}\"", file.hash);
    let is_known = headers
        .get_all(IF_NONE_MATCH)
        .iter()
        .filter_map(|tags| tags.to_str().ok())
        .flat_map(|tags| tags.split(','))
        .any(|known| known.trim().trim_start_matches("W/") == tag);
    let keep = if file.name.starts_with(HASHED) {
        "public, max-age=31536000, immutable"
    } else {
        "no-cache"
    };
    let common = [
        (CACHE_CONTROL, keep),
        (CONTENT_SECURITY_POLICY, CONTENT_SECURITY),
        (VARY, "accept-encoding"),
        (ETAG, tag.as_str()),
    ];
    if is_known {
        return (StatusCode::NOT_MODIFIED, common).into_response();
    }
    let body = if file.name == PAGE {
        page_at(file, path).into_response()
    } else {
        compressed.unwrap_or(file.plain).into_response()
    };
    let encoding = compressed.map(|_| [(CONTENT_ENCODING, "gzip")]);
    ([(CONTENT_TYPE, content_type(file.name))], encoding, common, body).into_response()
}

fn content_type(name: &str) -> &'static str {
    match name.rsplit('.').next().unwrap_or_default() {
        "html" => "text/html; charset=utf-8",
        "js" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        "json" => "application/json",
        "woff2" => "font/woff2",
        _ => "application/octet-stream",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUILT: &[File] = &[
        File {
            name: "assets/a-1.js",
            hash: "aa",
            plain: b"plain script",
            gzip: Some(b"small"),
        },
        File {
            name: "icon.svg",
            hash: "bb",
            plain: b"<svg/>",
            gzip: None,
        },
        File {
            name: PAGE,
            hash: "cc",
            plain: b"<html>",
            gzip: Some(b"small page"),
        },
    ];

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let pairs = pairs.iter();
        pairs
            .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()))
            .collect()
    }

    fn header<'a>(response: &'a Response, name: &str) -> &'a str {
        response.headers().get(name).map_or("", |value| value.to_str().unwrap())
    }

    async fn body(response: Response) -> Vec<u8> {
        use http_body_util::BodyExt;
        response.into_body().collect().await.unwrap().to_bytes().to_vec()
    }

    #[tokio::test]
    async fn files_are_kept_for_good_and_the_page_is_asked_for_each_time() {
        let script = answer(BUILT, "assets/a-1.js", &headers(&[])).unwrap();
        assert!(header(&script, "cache-control").contains("immutable"));
        assert_eq!(header(&script, "content-type"), "text/javascript; charset=utf-8");
        assert_eq!(body(script).await, b"plain script");
        for path in ["", "index.html", "topics/a.b/messages", "processors/x"] {
            let page = answer(BUILT, path, &headers(&[])).unwrap();
            assert_eq!(header(&page, "cache-control"), "no-cache", "{path}");
            assert_eq!(header(&page, "content-type"), "text/html; charset=utf-8", "{path}");
            assert!(
                header(&page, "content-security-policy").starts_with("default-src 'self'"),
                "{path}"
            );
            assert_eq!(body(page).await, b"<html>", "{path}");
        }
    }

    #[tokio::test]
    async fn the_compressed_form_goes_to_those_who_accept_it() {
        for accepted in ["gzip", "br, GZIP;q=0.5", "deflate,gzip"] {
            let script = answer(BUILT, "assets/a-1.js", &headers(&[("accept-encoding", accepted)])).unwrap();
            assert_eq!(header(&script, "content-encoding"), "gzip", "{accepted}");
            assert_eq!(header(&script, "etag"), "\"aa-gzip\"", "{accepted}");
            assert_eq!(body(script).await, b"small", "{accepted}");
        }
        for accepted in ["", "br", "gzip;q=0", "gzip; q=0.0"] {
            let script = answer(BUILT, "assets/a-1.js", &headers(&[("accept-encoding", accepted)])).unwrap();
            assert_eq!(header(&script, "content-encoding"), "", "{accepted}");
            assert_eq!(header(&script, "vary"), "accept-encoding", "{accepted}");
        }
        let icon = answer(BUILT, "icon.svg", &headers(&[("accept-encoding", "gzip")])).unwrap();
        assert_eq!(body(icon).await, b"<svg/>");
    }

    #[tokio::test]
    async fn what_the_browser_has_is_not_sent_again() {
        for known in ["\"cc\"", "W/\"cc\"", "\"x\", \"cc\""] {
            let page = answer(BUILT, "", &headers(&[("if-none-match", known)])).unwrap();
            assert_eq!(page.status(), StatusCode::NOT_MODIFIED, "{known}");
            assert_eq!(header(&page, "etag"), "\"cc\"");
            assert!(body(page).await.is_empty());
        }
        for unknown in ["\"cc-gzip\"", "cc", "\"aa\""] {
            let page = answer(BUILT, "", &headers(&[("if-none-match", unknown)])).unwrap();
            assert_eq!(page.status(), StatusCode::OK, "{unknown}");
        }
    }

    #[test]
    fn a_file_of_another_release_is_not_the_page() {
        assert!(answer(BUILT, "assets/a-2.js", &headers(&[])).is_err());
    }

    #[test]
    fn a_program_without_the_ui_says_so() {
        let problem = answer(&[], "", &headers(&[])).unwrap_err();
        assert!(
            problem.detail().contains("built without the UI"),
            "{}",
            problem.detail()
        );
    }

    #[tokio::test]
    async fn the_base_of_the_page_is_relative_to_the_request() {
        let files = [File {
            name: PAGE,
            hash: "cc",
            plain: BASE.as_bytes(),
            gzip: Some(b"not rewritten"),
        }];
        for (path, href) in [
            ("", "./"),
            ("topics", "./"),
            ("topics/", "../"),
            ("groups/a%2Fb", "../"),
            ("topics/a/messages", "../../"),
        ] {
            let page = answer(&files, path, &headers(&[("accept-encoding", "gzip")])).unwrap();
            assert_eq!(header(&page, "content-encoding"), "");
            assert_eq!(
                body(page).await,
                format!(r#"<base href="{href}">"#).as_bytes(),
                "{path}"
            );
        }
    }
}
