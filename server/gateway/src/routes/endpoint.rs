//! Serves the methods of one path. Every request takes these steps:
//!
//! ```text
//!   guard::finish ──► its method ──► access::admit ──► forwarding::to_owner ──► handler
//!                                                      (only for consumers)
//! ```
//! They call each other directly. As layers of the router, each would clone and box all later ones for every request.

use std::sync::Arc;

use axum::extract::Request;
use axum::http::header::ALLOW;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, any};
use futures_util::future::BoxFuture;

use super::access::{self, Rule};
use super::forwarding;
use super::route::{Handler, Route};
use crate::gateway::Gateway;
use crate::guard::{self, RouteTraits};
use crate::metrics::RouteMetrics;
use crate::problem::Problem;

pub(crate) struct Endpoint {
    pub(crate) gateway: Gateway,
    pub(crate) route: RouteTraits,
    pub(crate) metrics: RouteMetrics,
    /// Empty in the endpoint for unknown paths.
    methods: Vec<(Method, Rule, Handler)>,
    names_consumer: bool,
}

/// The steps after the access check.
#[derive(Clone, Copy)]
pub(super) struct Next<'a> {
    endpoint: &'a Endpoint,
    handler: Handler,
}

impl Endpoint {
    pub(super) fn service(gateway: &Gateway, path: &str, routes: &[&Route]) -> MethodRouter {
        let mut methods: Vec<(Method, Rule, Handler)> = Vec::new();
        for route in routes {
            let method: Method = route
                .method
                .to_uppercase()
                .parse()
                .expect("the table has valid methods");
            assert!(
                methods.iter().all(|(it, ..)| *it != method),
                "{method} {path} has two routes"
            );
            // The router removes the body of a response to HEAD.
            let head = (method == Method::GET).then_some(Method::HEAD);
            methods.extend(
                [method]
                    .into_iter()
                    .chain(head)
                    .map(|it| (it, route.rule, route.handler)),
            );
        }
        let endpoint = Arc::new(Endpoint {
            gateway: gateway.clone(),
            route: RouteTraits::of(path),
            metrics: gateway.metrics.of_route(path),
            methods,
            names_consumer: forwarding::names_consumer(path),
        });
        any(move |request: Request| guard::finish(endpoint, request))
    }

    pub(crate) async fn answer(&self, request: Request) -> Response {
        let Some(&(_, rule, handler)) = self.methods.iter().find(|it| it.0 == request.method()) else {
            return self.refuse(&request);
        };
        let next = Next {
            endpoint: self,
            handler,
        };
        access::admit(&self.gateway, rule, request, next).await.into_response()
    }

    fn refuse(&self, request: &Request) -> Response {
        if self.methods.is_empty() {
            let detail = format!("no route matches {}", request.uri().path());
            return Problem::of_status(StatusCode::NOT_FOUND, detail).into_response();
        }
        let allowed = Vec::from_iter(self.methods.iter().map(|it| it.0.as_str())).join(",");
        (StatusCode::METHOD_NOT_ALLOWED, [(ALLOW, allowed)]).into_response()
    }
}

impl<'a> Next<'a> {
    pub(super) fn run(self, request: Request) -> BoxFuture<'a, Response> {
        let (gateway, handler) = (&self.endpoint.gateway, self.handler);
        match self.endpoint.names_consumer {
            true => Box::pin(async move { forwarding::to_owner(gateway, request, handler).await.into_response() }),
            false => handler(request, gateway.clone()),
        }
    }
}
