//! What every client command has: which cluster it talks to, and the shard that it runs on.

use std::io;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use clap::Args;
use ringlane_client::{Client, ClientConfig};
use ringlane_properties::{Properties, Unit};
use ringlane_reactor::{Queue, Reactor, ShardConfig, run_shards};
use ringlane_transport::Dialer;

use crate::amounts::amount;
use crate::failure::Failure;
use crate::hint;
use crate::output::eprint_line;
use crate::profiles::{self, BOOTSTRAP_KEY, BOOTSTRAP_VARIABLE};

pub(crate) const DEFAULT_BOOTSTRAP: &str = "127.0.0.1:9092";

/// How long something has to stand in the way to be told. A broker that starts anew takes less.
const TROUBLE_MIN: Duration = Duration::from_secs(4);

/// Returns `HOST:PORT`, with the default for the part that `address` lacks.
fn complete(address: &str) -> String {
    // Kafka's clients ignore the name of a listener, as in `PLAINTEXT://host:9092`.
    let address = address.split_once("://").map_or(address, |(_, rest)| rest).trim();
    let (default_host, default_port) = DEFAULT_BOOTSTRAP.split_once(':').expect("HOST:PORT");
    if let Ok(port) = address.strip_prefix(':').unwrap_or(address).parse::<u16>() {
        return format!("{default_host}:{port}");
    }
    let is_host = !address.is_empty() && (!address.contains(':') || address.ends_with(']'));
    if is_host { format!("{address}:{default_port}") } else { address.to_owned() }
}

/// Checks and completes addresses with commas, as for --bootstrap.
pub fn addresses(list: &str) -> Result<Vec<String>, Failure> {
    profiles::check_bootstrap(list)?;
    Ok(list.split(',').map(complete).collect())
}

/// Returns whether two comma-separated lists have an address in common.
pub fn shares_address(one: &str, other: &str) -> bool {
    let plain = |it: &str| complete(it).replace("localhost:", "127.0.0.1:");
    one.split(',').any(|address| other.split(',').any(|it| plain(it) == plain(address)))
}

/// Which cluster to talk to.
#[derive(Args, Clone)]
pub struct Connect {
    /// Bootstrap brokers, separated by commas. The default is the first of: the address in
    /// --profile or --command-config, $RINGLANE_BOOTSTRAP, the current profile, and 127.0.0.1:9092.
    /// The default port is 9092.
    // The alias is what Kafka's tools call it.
    #[arg(
        long,
        short,
        visible_alias = "bootstrap-server",
        value_name = "HOST:PORT",
        global = true,
        help_heading = "Connection",
        value_delimiter = ','
    )]
    bootstrap: Vec<String>,
    /// How long to wait for the cluster: a number of seconds, or a duration such as 2m.
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    #[arg(value_parser = amount::<u64>(Unit::SECONDS, 1..=i64::MAX))]
    #[arg(global = true, help_heading = "Connection")]
    timeout: u64,
    /// Use the address and the credentials of this profile: see `ringlane profile`.
    #[arg(long, value_name = "NAME", global = true, help_heading = "Connection")]
    profile: Option<String>,
    #[command(flatten)]
    security: CommandConfig,
    /// Chosen once, because --command-config may be a pipe.
    #[arg(skip)]
    chosen: OnceLock<Result<Destination, String>>,
}

/// A cluster's addresses, and the properties to connect with.
#[derive(Clone)]
struct Destination {
    bootstrap: Vec<String>,
    properties: Properties,
    /// Whether the addresses were given, and are not the default.
    is_named: bool,
}

/// How to connect to a secured listener.
#[derive(Args, Clone)]
pub struct CommandConfig {
    /// Kafka client properties for a secured listener: security.protocol, ssl.* and sasl.*.
    #[arg(long, value_name = "FILE", global = true, help_heading = "Connection")]
    command_config: Option<PathBuf>,
    /// Stands in for the file.
    #[arg(skip)]
    default: Option<Properties>,
}

impl CommandConfig {
    fn read(&self) -> Result<Properties, String> {
        let read = self.command_config.as_deref().map(Properties::read).transpose();
        let read = read.map_err(|error| format!("--command-config: {error}"))?;
        Ok(read.or_else(|| self.default.clone()).unwrap_or_default())
    }

    /// Loads the file's stores and credentials. Without a file, connections are plaintext.
    pub async fn dialer(&self, reactor: &Reactor) -> Result<Dialer, String> {
        Dialer::for_client(reactor, &self.read()?).await.map_err(|error| error.to_string())
    }
}

impl Destination {
    async fn prepare(
        &self,
        reactor: &Reactor,
        mut config: ClientConfig,
    ) -> Result<(ClientConfig, Dialer), Failure> {
        let properties = &self.properties;
        if let Some(id) = properties.non_empty("client.id") {
            config.client_id = id.to_owned();
        }
        let dialer = Dialer::for_client(reactor, properties).await;
        Ok((config, dialer.map_err(|error| error.to_string())?))
    }
}

fn read_profile(name: &str) -> Result<Properties, String> {
    Properties::read(&profiles::existing(name)?).map_err(|error| error.to_string())
}

impl Connect {
    /// Uses `properties` in place of a --command-config that was not given.
    pub fn default_to(&mut self, properties: Properties) {
        self.security.default = Some(properties);
    }

    fn destination(&self) -> Result<Destination, String> {
        self.chosen.get_or_init(|| self.choose()).clone()
    }

    /// Arguments override the environment, and the current profile counts only if nothing else
    /// names a cluster. So credentials go to another cluster than theirs only with --bootstrap.
    fn choose(&self) -> Result<Destination, String> {
        let servers = |of: &Properties| of.non_empty(BOOTSTRAP_KEY).map(String::from);
        let file = self.security.read()?;
        let mut profile = self.profile.as_deref().map(read_profile).transpose()?;
        let mut addresses = (!self.bootstrap.is_empty())
            .then(|| self.bootstrap.join(","))
            .or_else(|| profile.as_ref().and_then(servers))
            .or_else(|| servers(&file))
            .or_else(|| profiles::variable(BOOTSTRAP_VARIABLE));
        if addresses.is_none() && profile.is_none() {
            profile = profiles::current()?.as_deref().map(read_profile).transpose()?;
            addresses = profile.as_ref().and_then(servers);
        }
        let is_named = addresses.is_some();
        let addresses = addresses.as_deref().unwrap_or(DEFAULT_BOOTSTRAP);
        profiles::check_bootstrap(addresses)?;
        let addresses = addresses.split(',');
        let has_file = self.security.command_config.is_some() || self.security.default.is_some();
        Ok(Destination {
            bootstrap: addresses.map(complete).collect(),
            properties: profile.filter(|_| !has_file).unwrap_or(file),
            is_named,
        })
    }

    /// The properties of --command-config or the profile.
    pub fn properties(&self) -> Result<Properties, String> {
        Ok(self.destination()?.properties)
    }

    /// Returns whether an option, a variable or a profile names the cluster.
    pub(crate) fn is_named(&self) -> bool {
        self.destination().is_ok_and(|it| it.is_named)
    }

    /// Returns whether the command's cluster has one of these comma-separated addresses.
    pub(crate) fn has_any_of(&self, addresses: &str) -> bool {
        self.destination().is_ok_and(|it| shares_address(&it.bootstrap.join(","), addresses))
    }

    /// Asks the cluster for its id, on a connection of its own.
    pub(crate) async fn cluster_id(&self, reactor: &Reactor) -> Result<Option<String>, Failure> {
        let (config, dialer) = self.destination()?.prepare(reactor, self.config()).await?;
        Ok(Client::connect_with(reactor, config, dialer).await?.cluster_id())
    }

    /// The settings of a client for this command.
    pub fn config(&self) -> ClientConfig {
        let timeout = Duration::from_secs(self.timeout);
        // `run` reports why there is no destination.
        let defaults =
            ClientConfig::new(self.destination().map(|it| it.bootstrap).unwrap_or_default());
        ClientConfig {
            connect_timeout: defaults.connect_timeout.min(timeout),
            request_timeout: defaults.request_timeout.min(timeout),
            retry_timeout: timeout,
            ..defaults
        }
    }

    /// How long the cluster may take.
    pub fn timeout(&self) -> Duration {
        Duration::from_secs(self.timeout)
    }

    /// Runs `command` with a client of the cluster, on a shard of its own.
    pub fn run<F>(
        &self,
        command: impl Fn(Client) -> F + Send + Clone + 'static,
    ) -> Result<(), Failure>
    where
        F: Future<Output = Result<(), Failure>> + 'static,
    {
        self.run_with(|_| {}, command)
    }

    /// [`Self::run`] with other settings of the client.
    pub fn run_with<F>(
        &self,
        change: impl FnOnce(&mut ClientConfig),
        command: impl Fn(Client) -> F + Send + Clone + 'static,
    ) -> Result<(), Failure>
    where
        F: Future<Output = Result<(), Failure>> + 'static,
    {
        let mut config = self.config();
        change(&mut config);
        let cluster = self.destination()?;
        run_on_shard(move |reactor| {
            let (config, command, cluster) = (config.clone(), command.clone(), cluster.clone());
            async move {
                let (config, dialer) = cluster.prepare(&reactor, config).await?;
                let client = Client::connect_with(&reactor, config, dialer).await?;
                let _telling = reactor.spawn(Queue::Background, tell_of_trouble(client.clone()));
                match command(client.clone()).await {
                    Ok(()) => Ok(()),
                    Err(failure) => Err(hint::add(&client, failure).await),
                }
            }
        })
    }

    /// Like [`Self::run`], for a command that is of use even if no broker responds.
    pub fn run_unconnected<F>(
        &self,
        command: impl Fn(Client) -> F + Send + Clone + 'static,
    ) -> Result<(), Failure>
    where
        F: Future<Output = Result<(), Failure>> + 'static,
    {
        let (config, cluster) = (self.config(), self.destination()?);
        run_on_shard(move |reactor| {
            let (config, command, cluster) = (config.clone(), command.clone(), cluster.clone());
            async move {
                let (config, dialer) = cluster.prepare(&reactor, config).await?;
                command(Client::new_with(&reactor, config, dialer)).await
            }
        })
    }
}

/// Runs `command` on a shard of its own.
pub fn run_on_shard<F>(
    command: impl Fn(Reactor) -> F + Send + Clone + 'static,
) -> Result<(), Failure>
where
    F: Future<Output = Result<(), Failure>> + 'static,
{
    let main = move |reactor: Reactor| {
        let running = command(reactor);
        async move { running.await.map_err(io::Error::other) }
    };
    run_shards(&ShardConfig::single(), main).map_err(|error| match error.downcast::<Failure>() {
        Ok(failure) => failure,
        Err(error) => Failure::Failed(format!("the command cannot run: {error}")),
    })
}

/// Says what a command waits for while it is tried again, each reason once.
async fn tell_of_trouble(client: Client) {
    let mut told = String::new();
    loop {
        let before = client.trouble();
        client.reactor().sleep(TROUBLE_MIN).await;
        let trouble = client.trouble().filter(|_| before.is_some()).map(Failure::from);
        let trouble = trouble.map(|trouble| trouble.to_string()).filter(|text| *text != told);
        if let Some(trouble) = trouble {
            eprint_line(format!("ringlane: still trying: {trouble}"));
            told = trouble;
        }
    }
}

#[test]
fn an_address_gets_the_part_that_it_lacks() {
    for (typed, address) in [
        ("localhost", "localhost:9092"),
        (" PLAINTEXT://kafka ", "kafka:9092"),
        ("[::1]", "[::1]:9092"),
        ("9093", "127.0.0.1:9093"),
        (":9093", "127.0.0.1:9093"),
        ("[::1]:9093", "[::1]:9093"),
        ("kafka:port", "kafka:port"),
        ("", ""),
    ] {
        assert_eq!(complete(typed), address);
    }
}
