//! The ready line of `ringlane dev`, and the steps that make it true once the brokers run.

use std::path::Path;
use std::time::Duration;

use ringlane_client::{Client, ClientConfig};
use ringlane_command::connect::run_on_shard;
use ringlane_command::failure::Failure;
use ringlane_command::output::{eprint_line, print_line};
use ringlane_reactor::{Backoff, Either, Reactor, race};
use serde_json::{Value, json};

use super::addresses::{Addresses, SERVICES, Service};
use super::supervisor::READY;
use super::topics::{self, Seed};

/// What the retries wait for takes milliseconds.
const BACKOFF_MIN: Duration = Duration::from_millis(1);
const BACKOFF_MAX: Duration = Duration::from_millis(50);

/// How long the HTTP services may take to listen. A broker is ready without them.
const SERVICES_TIMEOUT: Duration = Duration::from_secs(5);

/// Creates the topics, and waits for the HTTP services if the ready line is going to name them.
pub(super) fn complete(
    brokers: &[Addresses],
    seeds: &[Seed],
    names_services: bool,
) -> Result<(), Failure> {
    if seeds.is_empty() && !names_services {
        return Ok(());
    }
    let (brokers, seeds) = (brokers.to_vec(), seeds.to_vec());
    run_on_shard(move |reactor| {
        let (brokers, seeds) = (brokers.clone(), seeds.clone());
        async move {
            let steps = Box::pin(async {
                if !seeds.is_empty() {
                    topics::create(&connect(&reactor, &brokers).await?, &seeds).await?;
                }
                if names_services {
                    wait_for_services(&reactor, &brokers).await;
                }
                Ok::<(), Failure>(())
            });
            match race(steps, reactor.terminated()).await {
                Either::First(outcome) => outcome,
                Either::Second(()) => Ok(()),
            }
        }
    })
}

async fn connect(reactor: &Reactor, brokers: &[Addresses]) -> Result<Client, Failure> {
    let config = ClientConfig {
        client_id: "ringlane-dev".to_owned(),
        retry_timeout: Duration::from_secs(30),
        backoff_min: BACKOFF_MIN,
        backoff_max: BACKOFF_MAX,
        ..ClientConfig::new(brokers.iter().map(|broker| broker.kafka.to_string()))
    };
    Client::connect(reactor, config).await.map_err(|error| {
        Failure::from(format!(
            "--topic cannot reach the brokers: {error}; if they require TLS or SASL, use `ringlane \
             topic create --command-config FILE` instead"
        ))
    })
}

async fn wait_for_services(reactor: &Reactor, brokers: &[Addresses]) {
    let deadline = reactor.now() + SERVICES_TIMEOUT;
    for service in brokers.iter().flat_map(|broker| &broker.services) {
        let mut backoff = Backoff::new(BACKOFF_MIN, BACKOFF_MAX);
        while let Err(error) = reactor.connect(service.address).await {
            if reactor.now() >= deadline {
                let url = service.url();
                eprint_line(format!(
                    "{url} is not reachable: {error}; the broker's warnings say why"
                ));
                break;
            }
            reactor.sleep(backoff.next_delay()).await;
        }
    }
}

/// Prints the only line of standard output.
pub(super) fn announce(
    brokers: &[Addresses],
    process_ids: &[u32],
    data: &Path,
    is_json: bool,
) -> Result<(), Failure> {
    let all: Vec<String> = brokers.iter().map(|broker| broker.kafka.to_string()).collect();
    let bootstrap = all.join(",");
    if !is_json {
        return print_line(format!("{READY}{bootstrap}"));
    }
    let described = brokers.iter().zip(process_ids).zip(1..).map(|((broker, pid), id)| {
        with_urls(json!({ "id": id, "address": broker.kafka.to_string(), "pid": pid }), broker)
    });
    let data = std::path::absolute(data).unwrap_or_else(|_| data.to_owned());
    let cluster = json!({
        "ready": true,
        "bootstrap": bootstrap,
        "brokers": described.collect::<Vec<_>>(),
        "data_dir": data.to_string_lossy(),
    });
    print_line(with_urls(cluster, &brokers[0]).to_string())
}

/// A service that is switched off is null.
fn with_urls(mut object: Value, broker: &Addresses) -> Value {
    for name in SERVICES {
        let service = broker.services.iter().find(|service| service.name == name);
        object[name] = service.map(Service::url).into();
    }
    object
}
