//! The registry of a worker's cluster. The worker asks it for what is wanted, and keeps the answers in its own store.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use client::Connector;
use client::http::{fetch_document, percent_encoded};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE};
use hyper::{Method, Request};
use model::Secret;
use model::causes::describe;
use schemas::SchemaKey;
use schemas::limits::{REFERENCED_BYTES_MAX, REFERENCES_MAX};
use schemas::store::{Candidate, Code, Config, Deleted, Error, Store, Which, context_of, in_context, topic_of};
use serde_json::Value;

use crate::registry::{Registry, Wanted};

/// Of the versions that share a schema, of those of a subject, and of the contexts that share a GUID.
const LISTED_MAX: usize = 1000;
/// Beyond it, the worker asks again.
const ASKED_MAX: usize = 100_000;
/// The codes for an unknown subject, version, schema or level. A bare 404 may come from a wrong URL.
const NOT_FOUND: std::ops::RangeInclusive<i64> = 40401..=40409;
/// How long a URL may be silent before the next one is tried as well.
const HEAD_START: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
pub struct Remote {
    pub(crate) urls: Vec<String>,
    /// The index of the URL that has answered last. It is tried first.
    responsive: Arc<AtomicUsize>,
    connector: Connector,
    authorization: Option<Secret>,
}

/// What one URL has made of a request.
enum Attempt {
    Answered(Result<Option<Value>, Error>),
    /// Another URL may do better. It has the cause.
    Failed(String),
}

/// A version as the registry has shown it.
struct Answer {
    subject: String,
    number: i32,
    document: Value,
    is_live: bool,
}

impl Registry {
    /// Makes a worker ask in the background whether the subject still has the schema, and forget it if not.
    pub fn doubt(self: &Arc<Self>, id: i32, subject: String) {
        let Some(remote) = self.remote.clone() else { return };
        let registry = self.clone();
        self.runtime.spawn(async move {
            let path = format!(
                "/schemas/ids/{id}/versions?subject={}&deleted=true",
                percent_encoded(&subject)
            );
            if remote
                .list(&path)
                .await
                .is_ok_and(|all| all.iter().all(|it| it["subject"] != subject))
            {
                registry.edit(|store| store.forget(&subject, id)).await;
            }
        });
    }

    pub(crate) async fn fetch(&self, remote: &Remote, wanted: &Wanted) -> Result<(), Error> {
        match wanted {
            Wanted::Schema(key, subject) if self.knowing(*key, subject).is_some() => Ok(()),
            Wanted::Schema(key, subject) => {
                if self.fetch_schema(remote, *key, subject).await? {
                    let mut asked = self.asked.lock().unwrap_or_else(PoisonError::into_inner);
                    if asked.len() >= ASKED_MAX {
                        asked.clear();
                    }
                    asked.insert((*key, subject.clone()));
                }
                Ok(())
            }
            Wanted::Version(subject, which) => {
                let found = remote.version(subject, *which, true).await?;
                let shown = found.as_ref().map(|it| it.number);
                self.adopt(remote, Vec::from_iter(found)).await?;
                let may_be_live = |number| match which {
                    Which::Latest => Some(number) <= shown,
                    Which::Number(asked) => number != *asked || shown.is_some(),
                };
                self.edit(|store| store.keep_live(subject, may_be_live)).await;
                Ok(())
            }
            Wanted::Subject(subject) => self.fetch_subject(remote, subject).await,
        }
    }

    /// Returns whether there is such a schema.
    async fn fetch_schema(&self, remote: &Remote, key: SchemaKey, subject: &str) -> Result<bool, Error> {
        let guid = match key {
            SchemaKey::Id(id) => return self.fetch_id(remote, id, subject).await,
            SchemaKey::Guid(guid) => guid,
        };
        let mut exists = false;
        for it in remote
            .list(&format!("/schemas/guids/{guid}/ids"))
            .await?
            .iter()
            .take(LISTED_MAX)
        {
            let context = in_context(it["context"].as_str().unwrap_or_default(), "");
            exists |= self.fetch_id(remote, number(&it["id"])?, &context).await?;
        }
        Ok(exists)
    }

    async fn fetch_id(&self, remote: &Remote, id: i32, subject: &str) -> Result<bool, Error> {
        let query = format!("subject={}&deleted=true", percent_encoded(subject));
        let Some(mut document) = remote.get(&format!("/schemas/ids/{id}?{query}")).await? else {
            return Ok(false);
        };
        document
            .as_object_mut()
            .ok_or_else(unreadable)?
            .insert("id".to_owned(), id.into());
        let mut holders = remote.list(&format!("/schemas/ids/{id}/versions?{query}")).await?;
        holders.sort_by_key(|it| it["subject"] != subject);
        // Each gets a copy of the text for a moment.
        let count = LISTED_MAX.min(1 + REFERENCED_BYTES_MAX / document.to_string().len());
        let answers = holders.iter().take(count).map(|it| {
            Ok(Answer {
                subject: it["subject"].as_str().ok_or_else(unreadable)?.to_owned(),
                number: number(&it["version"])?,
                document: document.clone(),
                is_live: false,
            })
        });
        self.adopt(remote, answers.collect::<Result<_, Error>>()?)
            .await
            .map(|()| true)
    }

    async fn fetch_subject(&self, remote: &Remote, subject: &str) -> Result<(), Error> {
        let (name, mut live) = (percent_encoded(subject), BTreeSet::new());
        let config = remote.config(subject).await?;
        for listed in remote
            .list(&format!("/subjects/{name}/versions"))
            .await?
            .iter()
            .rev()
            .take(LISTED_MAX)
        {
            let found = remote.version(subject, Which::Number(number(listed)?), true).await?;
            live.extend(found.as_ref().map(|it| it.number));
            self.adopt(remote, Vec::from_iter(found)).await?;
        }
        self.edit(|store| {
            store.keep_live(subject, |it| live.contains(&it));
            store.adopt_config(subject, config);
        })
        .await;
        Ok(())
    }

    /// Stores versions together with those that they reference, so that no reader finds one without the others.
    async fn adopt(&self, remote: &Remote, mut answers: Vec<Answer>) -> Result<(), Error> {
        let is_new = |it: &Answer| {
            let store = self.store();
            let known = store.version(&it.subject, Which::Number(it.number), Deleted::Included);
            !known.is_ok_and(|known| it.document["id"] == known.id)
        };
        let (mut seen, mut next) = (BTreeSet::new(), 0);
        while let Some(answer) = answers.get(next) {
            next += 1;
            let references = answer.document["references"].as_array().filter(|_| is_new(answer));
            let (references, context) = (
                references.cloned().unwrap_or_default(),
                context_of(&answer.subject).to_owned(),
            );
            for reference in references {
                let subject = in_context(&context, reference["subject"].as_str().ok_or_else(unreadable)?);
                let version = number(&reference["version"])?;
                // Beyond the limit, the use of the schema fails with the reason.
                if seen.len() <= REFERENCES_MAX && seen.insert((subject.clone(), version)) {
                    answers.extend(remote.version(&subject, Which::Number(version), false).await?);
                }
            }
        }
        let adopt_all = |store: &mut Store| {
            let mut referenced_first = answers.iter().rev();
            referenced_first.try_for_each(|it| store.adopt(&it.subject, it.number, &it.document, it.is_live))
        };
        self.edit(adopt_all).await.ok_or_else(unreadable)
    }
}

impl Remote {
    /// No URL ends in a slash. `connector` is for those with `https`.
    #[must_use]
    pub fn new(urls: Vec<String>, connector: Connector, authorization: Option<Secret>) -> Self {
        Remote {
            urls,
            responsive: Arc::default(),
            connector,
            authorization,
        }
    }

    /// Returns the id.
    pub(crate) async fn register(&self, subject: &str, candidate: &Candidate) -> Result<i32, Error> {
        self.config(subject).await?;
        let mut body =
            serde_json::to_value(candidate).map_err(|error| Code::InvalidSchema.because(error.to_string()))?;
        body.as_object_mut()
            .into_iter()
            .for_each(|it| it.retain(|_, member| !member.is_null()));
        let path = format!(
            "/subjects/{}/versions?normalize={}",
            percent_encoded(subject),
            candidate.normalizes
        );
        let answer = self.send(Method::POST, &path, body.to_string().into()).await?;
        number(&answer.ok_or_else(unreadable)?["id"])
    }

    /// Refuses an alias. The caller's right is for this subject, and the worker's login may have more.
    async fn config(&self, subject: &str) -> Result<Config, Error> {
        let config = self
            .get(&format!("/config/{}?defaultToGlobal=true", percent_encoded(subject)))
            .await?;
        let config: Config = config
            .map_or(Ok(Config::default()), serde_json::from_value)
            .map_err(|_| unreadable())?;
        match config.alias.as_ref().filter(|it| !it.is_empty()) {
            Some(_) => {
                Err(Code::InvalidSubject
                    .because(format!("subject {subject} is an alias, which a worker does not follow")))
            }
            None => Ok(config),
        }
    }

    /// An answer for the target of an alias does not count.
    async fn version(&self, subject: &str, which: Which, is_live: bool) -> Result<Option<Answer>, Error> {
        let version = match which {
            Which::Latest => "latest".to_owned(),
            Which::Number(number) => number.to_string(),
        };
        let path = format!(
            "/subjects/{}/versions/{version}?deleted={}",
            percent_encoded(subject),
            !is_live
        );
        let Some(document) = self.get(&path).await? else {
            return Ok(None);
        };
        let answered = document["subject"].as_str().unwrap_or_default();
        if topic_of(answered) != topic_of(subject) {
            return Ok(None);
        }
        // The name also differs if the registry's URL has a context.
        if answered != subject {
            match self.config(subject).await {
                Err(error) if error.code == Code::InvalidSubject => return Ok(None),
                config => drop(config?),
            }
        }
        let (subject, number) = (subject.to_owned(), number(&document["version"])?);
        Ok(Some(Answer {
            subject,
            number,
            document,
            is_live,
        }))
    }

    async fn list(&self, path: &str) -> Result<Vec<Value>, Error> {
        match self.get(path).await? {
            Some(Value::Array(items)) => Ok(items),
            Some(_) => Err(unreadable()),
            None => Ok(Vec::new()),
        }
    }

    async fn get(&self, path: &str) -> Result<Option<Value>, Error> {
        self.send(Method::GET, path, Bytes::new()).await
    }

    /// `None` if the registry says that there is no such thing. A registration can be repeated, like a read.
    async fn send(&self, method: Method, path: &str, body: Bytes) -> Result<Option<Value>, Error> {
        let mut untried = Vec::from_iter(self.urls.iter().enumerate());
        untried.rotate_left(self.responsive.load(Ordering::Relaxed));
        let mut untried = untried.into_iter();
        let mut attempts = FuturesUnordered::new();
        let mut causes = Vec::new();

        loop {
            if let Some((index, url)) = untried.next() {
                let request = self.request(&method, &format!("{url}{path}"), body.clone())?;
                attempts.push(async move { (index, url, self.ask(url, request).await) });
            }
            let ended = tokio::select! {
                ended = attempts.next() => ended,
                () = tokio::time::sleep(HEAD_START), if untried.len() > 0 => continue,
            };
            match ended {
                Some((index, _, Attempt::Answered(answer))) => {
                    self.responsive.store(index, Ordering::Relaxed);
                    return answer;
                }
                Some((_, url, Attempt::Failed(cause))) => causes.push(format!("{url}: {}", cause.trim_end())),
                None => {
                    let causes = causes.join("; ");
                    return Err(Code::Timeout.because(format!("cannot use the schema registry at {causes}")));
                }
            }
        }
    }

    fn request(&self, method: &Method, url: &str, body: Bytes) -> Result<Request<Bytes>, Error> {
        let mut request = Request::builder()
            .method(method)
            .uri(url)
            .header(CONTENT_TYPE, "application/json");
        if let Some(login) = &self.authorization {
            request = request.header(AUTHORIZATION, login.expose());
        }
        request
            .body(body)
            .map_err(|error| Code::InvalidSubject.because(error.to_string()))
    }

    async fn ask(&self, url: &str, request: Request<Bytes>) -> Attempt {
        let response = match fetch_document(&self.connector, request).await {
            Ok(response) => response,
            Err(error) => return Attempt::Failed(describe(&error)),
        };
        let document: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        let code = document["error_code"].as_i64();
        let message = document["message"].as_str().unwrap_or_default();
        let refused = |code: Code| Err(code.because(format!("the schema registry at {url} refuses: {message:.2000}")));

        Attempt::Answered(match response.status().as_u16() {
            200 if !document.is_null() => Ok(Some(document)),
            404 if code.is_some_and(|code| NOT_FOUND.contains(&code)) => Ok(None),
            409 => refused(Code::Incompatible),
            422 => refused(Code::InvalidSchema),
            _ => return Attempt::Failed(format!("it answers {} {message:.200}", response.status())),
        })
    }
}

fn number(value: &Value) -> Result<i32, Error> {
    value
        .as_i64()
        .and_then(|it| i32::try_from(it).ok())
        .ok_or_else(unreadable)
}

fn unreadable() -> Error {
    Code::Timeout.because("the answer from schema.registry.url is not that of a schema registry")
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn requests_keep_to_the_url_that_answers() {
        const REQUESTS: usize = 3;
        let frozen = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let live = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let urls = [frozen.local_addr(), live.local_addr()].map(|address| format!("http://{}", address.unwrap()));
        tokio::spawn(async move {
            for _ in 0..REQUESTS {
                let (mut stream, _) = live.accept().await.unwrap();
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(stream.read_u8().await.unwrap());
                }
                let response = b"HTTP/1.1 200 OK\r\ncontent-length: 3\r\n\r\n[1]";
                stream.write_all(response).await.unwrap();
            }
        });

        let remote = Remote::new(urls.into(), Connector::default(), None);
        for _ in 0..REQUESTS {
            assert_eq!(remote.clone().list("/subjects").await.unwrap(), [1]);
            assert_eq!(remote.responsive.load(Ordering::Relaxed), 1);
        }
    }
}
