//! The way of a request: the guard, the login, and then its route.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_client::webhooks::Deliveries;
use ringlane_http::http::{self, HeaderValue, StatusCode, header};
use ringlane_http::{Peer, Query, Request, RequestBody, ResponseBody, ServerConfig, path_segments};
use ringlane_reactor::{Listener, LocalFuture, OneshotSender, Queue, Reactor, Task};
use ringlane_registry::client::escape;
use ringlane_service::{Rejection, forwarded, public_authority};
use serde_json::json;

use crate::body::{self, Body};
use crate::call::{Forwarded, Operation, Reply};
use crate::caller::Caller;
use crate::consumers::Instances;
use crate::error::{self, Error, Result};
use crate::host::{Config, Host};
use crate::media::{self, Format};
use crate::produce::endpoint::Delivery;
use crate::produce::webhook::Stored;
use crate::service::Service;
use crate::{cors, login, metadata, parameters, produce, read};

const OPENAPI: &str = include_str!("openapi.json");
/// Enough for the offsets of some thousand partitions.
const CONSUMER_BODY_BYTES_MAX: usize = 128 << 10;
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);
/// How long a response waits for the rest of a chunked body that it does not need.
const DISCARD_MAX: Duration = Duration::from_secs(1);

type Response = http::Response<ResponseBody>;

/// The REST proxy of one shard.
pub struct Proxy {
    service: Rc<Service>,
    instances: Rc<Instances>,
    responses: RefCell<BTreeMap<u16, u64>>,
    _sweeper: Task<()>,
}

/// What a proxy holds and has done.
#[derive(Clone, Debug)]
pub struct Statistics {
    /// Responses by status.
    pub responses: BTreeMap<u16, u64>,
    /// Principals and addresses that have a client.
    pub callers: usize,
    /// Consumer instances.
    pub consumers: usize,
    /// Reads without an instance that are in progress, on all shards.
    pub readers: usize,
    /// The bodies of requests and responses in memory, on all shards.
    pub buffered_bytes: usize,
}

/// What a listener serves.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Routes {
    All,
    /// Only `/endpoints/`, and `/` for health checks.
    Endpoints,
}

impl Proxy {
    /// Starts without connections.
    pub fn new(reactor: &Reactor, host: Box<dyn Host>, config: Config) -> Self {
        let service = Rc::new(Service::new(reactor, host, config));
        let instances = Rc::new(Instances::new(service.clone()));
        let (own_service, own_instances) = (service.clone(), instances.clone());
        let sweeper = reactor.spawn(Queue::Background, async move {
            loop {
                own_service.reactor.sleep(SWEEP_INTERVAL).await;
                own_service.callers.drop_idle(own_service.reactor.now());
                own_service.writers.drop_idle(own_service.reactor.now());
                own_service.partitioners.drop_idle(own_service.reactor.now());
                own_instances.sweep();
                own_service.deliveries.forget_revoked(&*own_service.host);
            }
        });
        Self { service, instances, responses: RefCell::default(), _sweeper: sweeper }
    }

    /// Returns the figures for metrics.
    pub fn statistics(&self) -> Statistics {
        let budgets = &self.service.budgets;
        Statistics {
            responses: self.responses.borrow().clone(),
            callers: self.service.callers.len(),
            consumers: self.instances.sweep(),
            readers: budgets.readers.used(),
            buffered_bytes: budgets.bytes.used()
                + budgets.pages.used()
                + budgets.unverified.iter().map(|own| own.used()).sum::<usize>(),
        }
    }

    /// Returns what has become of the requests to each endpoint on this shard.
    pub fn deliveries(&self) -> BTreeMap<String, Deliveries> {
        self.service.deliveries.current(&*self.service.host)
    }

    /// Serves the connections of `listener` until [`Self::stop`].
    pub fn listen(
        self: Rc<Self>,
        listener: Listener,
        config: ServerConfig,
    ) -> LocalFuture<'static, ()> {
        self.listen_for(Routes::All, listener, config)
    }

    /// Like [`Self::listen`], but serves only webhook endpoints, each of which has a secret.
    pub fn listen_for_endpoints(
        self: Rc<Self>,
        listener: Listener,
        config: ServerConfig,
    ) -> LocalFuture<'static, ()> {
        self.listen_for(Routes::Endpoints, listener, config)
    }

    #[inline(never)]
    fn listen_for(
        self: Rc<Self>,
        routes: Routes,
        listener: Listener,
        mut config: ServerConfig,
    ) -> LocalFuture<'static, ()> {
        config.shutdown = Some(self.service.shutdown.clone());
        let (reactor, activity) = (self.service.reactor.clone(), self.service.begin_activity());
        Box::pin(async move {
            let handler = Box::new(move |request| self.clone().handle_for(routes, request));
            ringlane_http::serve_streaming(&reactor, listener, config, handler).await;
            drop(activity);
        })
    }

    /// Takes no more requests. Returns once those in progress have their responses, and its
    /// instances have committed and left their groups.
    pub async fn stop(&self) {
        self.service.stop().await;
    }

    /// Serves a request to a consumer instance that another shard or broker has received.
    #[inline(never)]
    pub fn serve_forwarded(self: Rc<Self>, call: Forwarded) -> LocalFuture<'static, Option<Reply>> {
        Box::pin(async move { self.instances.serve(call).await })
    }

    /// Serves one request.
    pub fn handle(
        self: Rc<Self>,
        request: http::Request<RequestBody>,
    ) -> LocalFuture<'static, Response> {
        self.handle_for(Routes::All, request)
    }

    #[inline(never)]
    fn handle_for(
        self: Rc<Self>,
        routes: Routes,
        request: http::Request<RequestBody>,
    ) -> LocalFuture<'static, Response> {
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let request = Request::from_parts(head, Bytes::new());
            let mut body = Some(Body::new(&self.service.reactor, body));
            let origin = cors::allowed_origin(&self.service.config.allowed_origins, &request);
            let root = request.uri().path().split('/').find(|segment| !segment.is_empty());
            let is_webhook = matches!(root, Some("webhooks" | "endpoints"));
            let is_v2 = !is_webhook && root != Some("v3");
            let media_type = if is_v2 { media::response_type(&request) } else { Ok(media::JSON) };
            let uri = request.uri().clone();
            let served = self
                .serve((routes, request), &mut body, origin.is_some(), media_type.clone())
                .await;
            let mut response = served.unwrap_or_else(|error| {
                refusal(&error, media_type.unwrap_or(media::JSON), is_webhook)
            });
            if response.status() == StatusCode::METHOD_NOT_ALLOWED {
                let methods = HeaderValue::from_static(allowed_methods(&path_segments(&uri)));
                response.headers_mut().insert(header::ALLOW, methods);
            }
            if let Some(origin) = origin {
                cors::expose(origin, response.headers_mut());
            }
            if let Some(body) = &mut body {
                body.discard(DISCARD_MAX).await;
            }
            *self.responses.borrow_mut().entry(response.status().as_u16()).or_default() += 1;
            response
        })
    }

    /// Takes `body` if the response goes on reading it.
    async fn serve(
        &self,
        (routes, request): (Routes, Request),
        body: &mut Option<Body>,
        has_allowed_origin: bool,
        media_type: Result<&'static str>,
    ) -> Result<Response> {
        let service = &self.service;
        let segments = path_segments(request.uri());
        let path = Vec::from_iter(segments.iter().map(String::as_str));
        let is_preflight = has_allowed_origin && cors::is_preflight(&request);
        // A health check may lack Host, and the response names nothing in the cluster.
        // A webhook whose URL lacks its path must not seem to succeed.
        if path.is_empty()
            && !is_preflight
            && body.as_ref().is_some_and(|body| body.raw().remaining() == Some(0))
            && matches!(request.method().as_str(), "GET" | "HEAD" | "POST" | "OPTIONS")
        {
            if service.host.is_cut_off(None) {
                return Err(Error::cut_off());
            }
            return Ok(respond(
                200,
                media_type.unwrap_or(media::JSON),
                ResponseBody::Whole("{}".into()),
            ));
        }
        if routes == Routes::Endpoints && !matches!(path[..], ["endpoints", _, ..]) {
            return Err(Error::new(error::NO_ROUTE, "This port serves only /endpoints/NAME."));
        }
        // The guard keeps other sites from using a browser's network or login. Neither opens an
        // endpoint, so that works under any public name.
        let permit = || {
            let mut response = respond(204, media::JSON, ResponseBody::Whole(Bytes::new()));
            cors::permit(&request, response.headers_mut());
            response
        };
        if let ["endpoints", name, below @ ..] = &path[..] {
            if is_preflight {
                return Ok(permit());
            }
            let unread = body.as_mut().expect("nothing has read it");
            return Box::pin(self.endpoint((&request, unread), name, below)).await;
        }
        let guard = &service.config.guard;
        let checked = if has_allowed_origin {
            guard.check_host(&request).map(drop)
        } else {
            guard.check(&request)
        };
        checked.map_err(forbidden)?;
        if is_preflight {
            return Ok(permit());
        }
        // The guard lets other sites link here, but a poll consumes records.
        let site = request.headers().get("sec-fetch-site");
        if !has_allowed_origin
            && path.first() == Some(&"consumers")
            && site.is_some_and(|site| site == "cross-site" || site == "same-site")
        {
            return Err(forbidden(Rejection::Origin));
        }
        body::check_transfer_coding(&request)?;
        let media_type = media_type?;
        if request.method() == "GET" && path == ["openapi.json"] {
            return Ok(respond(200, media::JSON, ResponseBody::Whole(OPENAPI.into())));
        }
        let caller = login::caller(service, &request).await?;
        let whole = |status, json: Vec<u8>| {
            respond(status, media_type, ResponseBody::Whole(caller.accounts.bytes.hold(json)))
        };
        let unread = body.as_mut().expect("nothing has read it");
        if path.first() != Some(&"webhooks") {
            unread.decode(&request)?;
        }
        match (request.method().as_str(), &path[..]) {
            ("POST", ["topics", topic, rest @ ..]) if matches!(rest, [] | ["partitions", _]) => {
                let partition =
                    rest.last().map(|number| metadata::partition_number(number)).transpose()?;
                let (status, json) =
                    produce::v2::produce((service, &caller), (&request, unread), topic, partition)
                        .await?;
                Ok(whole(status, json))
            }
            ("POST", ["v3", "clusters", _, "topics", topic, "records"]) => {
                media::content_format(&request)?;
                let topic = (*topic).to_owned();
                let reports =
                    produce::v3::produce((service.clone(), caller), (request, body), topic);
                let (status, reports) = Box::pin(reports).await?;
                Ok(respond(status, media::JSON, reports))
            }
            // Some senders try the URL before they accept it.
            ("HEAD", ["webhooks", _, ..]) => Ok(whole(200, Vec::new())),
            ("POST" | "PUT", ["webhooks", topic, below @ ..]) => {
                let target = (*topic, below);
                let stored =
                    produce::webhook::produce((service, &caller), (&request, unread), target);
                Box::pin(stored).await.map(acknowledgement)
            }
            ("GET", ["topics", topic, "partitions", number, "records"]) => {
                let place = ((*topic).to_owned(), metadata::partition_number(number)?);
                let as_events =
                    media::accepted(&request).any(|of| of.eq_ignore_ascii_case(media::EVENTS));
                let body =
                    Box::pin(read::read((service.clone(), caller), request, place, as_events))
                        .await?;
                Ok(respond(200, if as_events { media::EVENTS } else { media::JSON }, body))
            }
            (_, ["consumers", group, rest @ ..]) => {
                let (Reply { status, media_type: own, body, .. }, receipt) =
                    Box::pin(self.consumers(&caller, (&request, unread), group, rest)).await?;
                let own = own.as_deref().and_then(Format::of_media_type).map(Format::media_type);
                let bytes = caller.accounts.pages.hold(body.into_bytes());
                let body = match receipt {
                    Some(receipt) => ResponseBody::WithReceipt(bytes, receipt),
                    None => ResponseBody::Whole(bytes),
                };
                Ok(respond(status, own.unwrap_or(media_type), body))
            }
            ("GET", path) if path.first() != Some(&"webhooks") => {
                let (client, base) = (caller.lease(), self.base_url(&request));
                let described = Box::pin(metadata::get(&client, &base, path)).await;
                caller.give_back(client);
                Ok(whole(200, described?.to_string().into_bytes()))
            }
            (_, ["brokers" | "topics", ..] | ["webhooks", _, ..]) => Err(Error::wrong_method()),
            _ => Err(Error::no_route()),
        }
    }

    async fn endpoint(
        &self,
        (request, body): (&Request, &mut Body),
        name: &str,
        below: &[&str],
    ) -> Result<Response> {
        let delivery = Delivery::new((&self.service, request), name, below);
        if request.method() == "HEAD" {
            delivery.check_head()?;
            return Ok(respond(200, media::JSON, ResponseBody::Whole(Bytes::new())));
        }
        delivery.produce(body).await.map(acknowledgement)
    }

    async fn consumers(
        &self,
        caller: &Caller,
        (request, incoming): (&Request, &mut Body),
        group: &str,
        path: &[&str],
    ) -> Result<(Reply, Option<OneshotSender<()>>)> {
        let room = &caller.accounts.bytes;
        let (body, mut charge) = incoming.read(room, CONSUMER_BODY_BYTES_MAX).await?;
        if !body.is_empty() {
            charge.settle();
            media::content_format(request)?;
        }
        let query = Query::of(request.uri());
        let formats = media::accepted(request).filter_map(Format::of_media_type);
        let operation = Operation {
            id: self.service.reactor.random_u64(),
            abandons: false,
            will_confirm: true,
            address: caller.identity.address,
            method: request.method().to_string(),
            path: path.get(2..).unwrap_or_default().join("/"),
            timeout_ms: parameters::number(query.get("timeout"), "timeout")?,
            max_bytes: parameters::number(query.get("max_bytes"), "max_bytes")?,
            formats: formats.map(|format| format.media_type().to_owned()).collect(),
            body: String::from_utf8(body)
                .map_err(|_| Error::new(error::BAD_REQUEST, "The body is not UTF-8."))?,
        };
        match (request.method().as_str(), path) {
            ("POST", []) => {
                let name = self.instances.create(caller, group, operation).await?;
                let base = self.base_url(request);
                let url =
                    format!("{base}/consumers/{}/instances/{}", segment(group), segment(&name));
                Ok((Reply::json(json!({ "instance_id": name, "base_uri": url })), None))
            }
            (_, ["instances", name, ..]) => {
                let key = (caller.identity.principal.clone(), group.to_owned(), (*name).to_owned());
                if operation.is_poll() {
                    return self.instances.poll(key, operation, incoming.raw().hangup()).await;
                }
                Ok((self.instances.call(key, operation).await?, None))
            }
            (_, []) => Err(Error::wrong_method()),
            _ => Err(Error::no_route()),
        }
    }

    /// The URL at which the caller has reached the proxy, which may be that of a load balancer.
    fn base_url(&self, request: &Request) -> String {
        if let Some(url) = &self.service.config.advertised_url {
            return url.trim_end_matches('/').to_owned();
        }
        let is_encrypted = request.extensions().get::<Peer>().is_some_and(|peer| peer.is_encrypted);
        let is_https = forwarded(request, "proto")
            .map_or(is_encrypted, |scheme| scheme.eq_ignore_ascii_case("https"));
        let scheme = if is_https { "https" } else { "http" };
        let prefix = forwarded(request, "prefix").unwrap_or_default().trim_matches('/');
        let url = format!("{scheme}://{}/{prefix}", public_authority(request));
        url.trim_end_matches('/').to_owned()
    }
}

/// Returns the value of `Allow` for a path that has refused a method.
fn allowed_methods(path: &[String]) -> &'static str {
    match Vec::from_iter(path.iter().map(String::as_str))[..] {
        ["webhooks" | "endpoints", _, ..] => "HEAD, POST, PUT",
        ["consumers", _] | ["consumers", _, "instances", _, "positions"] => "POST",
        ["consumers", _, "instances", _] => "DELETE",
        ["consumers", _, "instances", _, "subscription"] => "GET, POST, DELETE",
        ["consumers", _, "instances", _, "assignments" | "offsets"]
        | ["topics", _]
        | ["topics", _, "partitions", _] => "GET, POST",
        _ => "GET",
    }
}

fn forbidden(rejection: Rejection) -> Error {
    let advice = match rejection {
        Rejection::Origin => {
            " To allow a web page's origin, add it to ringlane.rest.allowed.origins."
        }
        _ => "",
    };
    Error::new(error::FORBIDDEN, format!("{rejection}{advice}"))
}

/// Escapes a name for a path, and leaves ordinary ones readable.
fn segment(name: &str) -> String {
    escape(name).replace("%2D", "-").replace("%5F", "_").replace("%2E", ".")
}

fn respond(status: u16, media_type: &'static str, body: ResponseBody) -> Response {
    let is_stream = matches!(body, ResponseBody::Stream(_));
    let mut response = Response::new(body);
    *response.status_mut() =
        StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut set =
        |name, value| response.headers_mut().insert(name, HeaderValue::from_static(value));
    set(header::CONTENT_TYPE, media_type);
    match status {
        401 => set(header::WWW_AUTHENTICATE, "Basic realm=\"Ringlane\""),
        429 | 503 => set(header::RETRY_AFTER, "1"),
        // A poll changes its instance, and a reader's response ages at once.
        _ => set(header::CACHE_CONTROL, "no-store"),
    };
    if is_stream {
        // nginx would hold the stream back otherwise.
        set(header::HeaderName::from_static("x-accel-buffering"), "no");
    }
    response
}

fn acknowledgement(stored: Stored) -> Response {
    respond(200, stored.media_type, ResponseBody::Whole(stored.body.into()))
}

/// Confluent's routes have 500 for a passing failure, after which OTLP's senders must not retry.
fn refusal(error: &Error, media_type: &'static str, is_webhook: bool) -> Response {
    let status = if is_webhook && error.code == error::RETRIABLE { 503 } else { error.status() };
    respond(status, media_type, ResponseBody::Whole(error.to_json().into()))
}
