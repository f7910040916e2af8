//! The way of a request: the guard, the login, and then its route.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_http::http::{self, HeaderValue, StatusCode, header};
use ringlane_http::{Peer, Query, Request, RequestBody, ResponseBody, path_segments};
use ringlane_reactor::{LocalFuture, Queue, Reactor, Task};
use ringlane_registry::client::escape;
use serde_json::json;

use crate::caller::Caller;
use crate::consumers::Instances;
use crate::consumers::forward::{Forwarded, Operation, Reply};
use crate::error::{self, Error, Result};
use crate::host::{Config, Host};
use crate::media::{self, Format};
use crate::service::Service;
use crate::{body, login, metadata, produce, read};

const OPENAPI: &str = include_str!("openapi.json");
/// Enough for the offsets of some thousand partitions.
const CONSUMER_BODY_BYTES_MAX: usize = 128 << 10;
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);

type Response = http::Response<ResponseBody>;

/// The REST proxy of one broker.
pub struct Proxy {
    service: Rc<Service>,
    instances: Rc<Instances>,
    responses: RefCell<BTreeMap<u16, u64>>,
    _sweeper: Task<()>,
}

/// What a proxy holds and has done.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Statistics {
    /// Responses by status.
    pub responses: BTreeMap<u16, u64>,
    /// Principals and addresses that have a client.
    pub callers: usize,
    /// Consumer instances.
    pub consumers: usize,
    /// Reads without an instance that are in progress.
    pub readers: usize,
    /// The bodies of requests and responses in memory.
    pub buffered_bytes: usize,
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
                own_instances.sweep();
            }
        });
        Self { service, instances, responses: RefCell::default(), _sweeper: sweeper }
    }

    /// Returns the figures for metrics.
    pub fn statistics(&self) -> Statistics {
        Statistics {
            responses: self.responses.borrow().clone(),
            callers: self.service.callers.len(),
            consumers: self.instances.sweep(),
            readers: self.service.readers.used(),
            buffered_bytes: self.service.bytes.used() + self.service.pages.used(),
        }
    }

    /// Serves a request to a consumer instance that another broker has received.
    #[inline(never)]
    pub fn serve_forwarded(self: Rc<Self>, call: Forwarded) -> LocalFuture<'static, Option<Reply>> {
        Box::pin(async move { self.instances.serve(call).await })
    }

    /// Serves one request.
    #[inline(never)]
    pub fn handle(
        self: Rc<Self>,
        request: http::Request<RequestBody>,
    ) -> LocalFuture<'static, Response> {
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let (request, mut body) = (Request::from_parts(head, Bytes::new()), Some(body));
            let is_v3 = request.uri().path().starts_with("/v3/");
            let media_type = if is_v3 { Ok(media::JSON) } else { media::response_type(&request) };
            let served = async { self.serve(request, &mut body, media_type.clone()?).await };
            let response = served
                .await
                .unwrap_or_else(|error| refusal(&error, media_type.unwrap_or(media::JSON)));
            if let Some(body) = &mut body {
                body::discard(&self.service, body).await;
            }
            *self.responses.borrow_mut().entry(response.status().as_u16()).or_default() += 1;
            response
        })
    }

    /// Takes `body` if the response goes on reading it.
    async fn serve(
        &self,
        request: Request,
        body: &mut Option<RequestBody>,
        media_type: &'static str,
    ) -> Result<Response> {
        let service = &self.service;
        service
            .config
            .guard
            .check(&request)
            .map_err(|rejection| Error::new(error::FORBIDDEN, rejection))?;
        let segments = path_segments(request.uri());
        let path = Vec::from_iter(segments.iter().map(String::as_str));
        let whole =
            |status, json: Vec<u8>| respond(status, media_type, ResponseBody::Whole(json.into()));
        // Load balancers check these, and they say nothing about the cluster.
        match (request.method().as_str(), &path[..]) {
            ("GET" | "HEAD" | "POST", []) => return Ok(whole(200, "{}".into())),
            ("GET", ["openapi.json"]) => {
                return Ok(respond(200, media::JSON, ResponseBody::Whole(OPENAPI.into())));
            }
            _ => {}
        }
        let caller = login::caller(service, &request).await?;
        let unread = body.as_mut().expect("nothing has read it");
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
                let body = body.take().expect("nothing has read it");
                let reports = produce::v3::produce(
                    (service.clone(), caller),
                    (request, body),
                    (*topic).to_owned(),
                );
                Ok(respond(200, media::JSON, Box::pin(reports).await?))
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
                let Reply { status, media_type: own, body } =
                    Box::pin(self.consumers(&caller, (&request, unread), group, rest)).await?;
                let own = own.as_deref().and_then(Format::of_media_type).map(Format::media_type);
                Ok(respond(
                    status,
                    own.unwrap_or(media_type),
                    ResponseBody::Whole(service.pages.hold(body.into_bytes())),
                ))
            }
            ("GET", path) => {
                let (client, base) = (caller.lease(), base_url(&request));
                let described = Box::pin(metadata::get(&client, &base, path)).await;
                caller.give_back(client);
                Ok(whole(200, described?.to_string().into_bytes()))
            }
            (_, ["brokers" | "topics", ..]) => Err(Error::wrong_method()),
            _ => Err(Error::no_route()),
        }
    }

    async fn consumers(
        &self,
        caller: &Caller,
        (request, incoming): (&Request, &mut RequestBody),
        group: &str,
        path: &[&str],
    ) -> Result<Reply> {
        let (body, _charge) = body::read(&self.service, incoming, CONSUMER_BODY_BYTES_MAX).await?;
        if !body.is_empty() {
            media::content_format(request)?;
        }
        match (request.method().as_str(), path) {
            ("POST", []) => {
                let name = self.instances.create(caller, group, &body).await?;
                let url = format!(
                    "{}/consumers/{}/instances/{}",
                    base_url(request),
                    segment(group),
                    segment(&name)
                );
                let body = json!({ "instance_id": name, "base_uri": url }).to_string();
                Ok(Reply { status: 200, media_type: None, body })
            }
            (method, ["instances", name, rest @ ..]) => {
                let query = Query::of(request.uri());
                let formats = media::accepted(request).filter_map(Format::of_media_type);
                let operation = Operation {
                    id: self.service.reactor.random_u64(),
                    abandons: false,
                    address: caller.identity.address,
                    method: method.to_owned(),
                    path: rest.join("/"),
                    timeout_ms: read::parameter(query.get("timeout"), "timeout")?,
                    max_bytes: read::parameter(query.get("max_bytes"), "max_bytes")?,
                    formats: formats.map(|format| format.media_type().to_owned()).collect(),
                    body: String::from_utf8(body)
                        .map_err(|_| Error::new(error::BAD_REQUEST, "The body is not UTF-8."))?,
                };
                let key = (caller.identity.principal.clone(), group.to_owned(), (*name).to_owned());
                if rest == ["records"] {
                    return self.instances.poll(key, operation, incoming.hangup()).await;
                }
                self.instances.call(key, operation).await
            }
            (_, []) => Err(Error::wrong_method()),
            _ => Err(Error::no_route()),
        }
    }
}

/// Escapes a name for a path, and leaves ordinary ones readable.
fn segment(name: &str) -> String {
    escape(name).replace("%2D", "-").replace("%5F", "_").replace("%2E", ".")
}

/// The URL at which the caller has reached the proxy, which may be that of a load balancer.
fn base_url(request: &Request) -> String {
    let text =
        |name| request.headers().get(name).and_then(|value: &HeaderValue| value.to_str().ok());
    let is_encrypted = request.extensions().get::<Peer>().is_some_and(|peer| peer.is_encrypted);
    let is_https = is_encrypted || text("x-forwarded-proto") == Some("https");
    format!("{}://{}", if is_https { "https" } else { "http" }, text("host").unwrap_or_default())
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
        429 => set(header::RETRY_AFTER, "1"),
        // A poll changes its instance, and a reader's response ages at once.
        _ => set(header::CACHE_CONTROL, "no-store"),
    };
    if is_stream {
        // nginx would hold the stream back otherwise.
        set(header::HeaderName::from_static("x-accel-buffering"), "no");
    }
    response
}

fn refusal(error: &Error, media_type: &'static str) -> Response {
    respond(error.status(), media_type, ResponseBody::Whole(error.to_json().into()))
}
