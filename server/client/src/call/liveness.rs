//! Keeps calls from waiting for a frozen broker, whose kernel accepts connections and requests that nobody answers.

use std::time::Duration;

use network::CallError;
use protocol::{Request, Response};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::Route;
use crate::Boxed;
use crate::{CallContext, Client, Error};

/// How long a broker may be silent before the next one is tried as well.
const HEAD_START: Duration = Duration::from_millis(500);
/// How often a waiting call checks that its broker is still in the cluster.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl Client {
    /// Returns the local node, or a reachable broker. `preferred` is tried first.
    pub(crate) fn any_broker(&self, preferred: Option<String>) -> Boxed<'_, Result<Route, Error>> {
        Box::pin(async move {
            if self.inner.local.is_some() {
                return Ok(Route::Local);
            }
            self.first_answer(preferred, |client, address| async move {
                match client.inner.pool.shared(&address).await {
                    Ok(_) => Ok(Route::Remote(address)),
                    Err(source) => Err(client.no_broker(Some(source))),
                }
            })
            .await
        })
    }

    /// Sends a request that every broker can answer. It must be safe to repeat, because several may receive it.
    pub(crate) fn ask_any<'a>(
        &'a self,
        context: &'a CallContext,
        request: Request,
    ) -> Boxed<'a, Result<Response, Error>> {
        Box::pin(async move {
            let wait = self.options().call_wait_max;
            if self.inner.local.is_some() {
                return self.exchange(context, &Route::Local, request, wait).await;
            }
            self.first_answer(None, |client, address| {
                let (context, request) = (context.clone(), request.clone());
                async move {
                    let connected = client.inner.pool.shared(&address).await;
                    connected.map_err(|source| client.no_broker(Some(source)))?;
                    client.exchange(&context, &Route::Remote(address), request, wait).await
                }
            })
            .await
        })
    }

    /// Tries the brokers in turn, without waiting for a silent one, and returns the first success or the last error.
    async fn first_answer<T, F>(
        &self,
        preferred: Option<String>,
        attempt: impl Fn(Client, String) -> F,
    ) -> Result<T, Error>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        let mut untried = self.addresses(preferred).into_iter();
        let mut attempts = JoinSet::new();
        let mut last = None;
        loop {
            if let Some(address) = untried.next() {
                let answer = attempt(self.clone(), address.clone());
                attempts.spawn(async move { (address, answer.await) });
            }
            let ended = tokio::select! {
                ended = attempts.join_next() => ended,
                () = sleep(HEAD_START), if untried.len() > 0 => continue,
            };
            match ended {
                Some(Ok((address, Ok(answer)))) => {
                    self.routing().learn_responsive(address);
                    return Ok(answer);
                }
                Some(Ok((_, Err(error)))) => last = Some(error),
                Some(Err(_)) | None => return Err(last.unwrap_or_else(|| self.no_broker(None))),
            }
        }
    }

    /// The known and the bootstrap addresses, the most promising first.
    fn addresses(&self, preferred: Option<String>) -> Vec<String> {
        let mut addresses = Vec::from_iter(preferred);
        for address in self.routing().addresses().iter().chain(&self.inner.bootstrap) {
            if !addresses.contains(address) {
                addresses.push(address.clone());
            }
        }
        addresses
    }

    fn no_broker(&self, source: Option<CallError>) -> Error {
        let addresses = self.addresses(None).join(", ");
        Error::NoBroker { addresses, source }
    }

    /// Returns when the controller has fenced the broker on `route`. Its partitions and groups have then moved.
    pub(super) async fn until_fenced(&self, context: &CallContext, route: &Route) -> Error {
        let address = match route {
            // A bootstrap address need not be one that the cluster advertises.
            Route::Remote(address) if self.routing().is_one_of_several(address) => address,
            _ => return std::future::pending().await,
        };
        loop {
            sleep(CHECK_INTERVAL).await;
            let live = Box::pin(self.live_nodes(context)).await;
            if live.is_ok_and(|nodes| nodes.iter().all(|node| node.address() != *address)) {
                self.inner.pool.forget(address);
                return Error::Fenced {
                    address: address.clone(),
                };
            }
        }
    }
}
