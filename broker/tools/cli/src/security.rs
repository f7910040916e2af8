//! `ringlane security`: sets up a cluster that admits only known users.

mod certificates;
mod nodes;
mod settings;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use certificates::Authority;
use clap::{Args, Subcommand};
use nodes::{Address, Node};
use ringlane_command::amounts::amount;
use ringlane_command::failure::Failure;
use ringlane_command::output;
use ringlane_properties::{Secret, Unit};
use ringlane_reactor::{ShardConfig, run_shards, write_private_files};
use serde_json::json;
use settings::{Cluster, METRICS_USER};

/// Where the packages' systemd unit reads its settings, and where it may write data.
const PACKAGED_DIR: &str = "/etc/ringlane";
const PACKAGED_DATA_DIR: &str = "/var/lib/ringlane/data";

/// Set up TLS, SASL and ACLs.
#[derive(Args)]
pub struct Security {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Init(Init),
}

/// Write a CA, certificates, an admin user and the settings for a secured cluster.
///
/// Clients log in with SCRAM over TLS, and may do only what an ACL allows. Nodes authenticate each
/// other with certificates. A node uses three ports: PORT for clients, PORT+1 for the controller
/// and PORT+2 for replication. Only you can read the files, and none is ever overwritten.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane security init
  ringlane security init --nodes localhost,localhost,localhost --out three
  ringlane security init --nodes 10.0.0.1,10.0.0.2,10.0.0.3 \\
    --install-dir /etc/ringlane --data-dir /var/lib/ringlane/data")]
struct Init {
    /// The directory to write. It must be new or empty.
    #[arg(long, value_name = "DIR", default_value = "ringlane-security")]
    out: PathBuf,
    /// The name or IP address of each node. Ports start at 9092, and at 9102, 9112, ... for
    /// further nodes on the same host.
    #[arg(long, value_name = "HOST[:PORT],...", value_delimiter = ',')]
    #[arg(default_value = "localhost")]
    nodes: Vec<Address>,
    /// The name of the super user. Its password is generated.
    #[arg(long, value_name = "NAME", default_value = "admin", value_parser = user_name)]
    admin: String,
    /// How long the nodes' certificates are valid. The CA is valid for ten years.
    #[arg(long, default_value_t = 730, value_parser = amount::<u32>(Unit::DAYS, 1..=3650))]
    days: u32,
    /// The directory into which you will copy node-N on each host [default: --out]
    #[arg(long, value_name = "DIR")]
    install_dir: Option<PathBuf>,
    /// Each node stores its data in DIR/node-N [default: node-N/data beside its settings, or
    /// /var/lib/ringlane/data with --install-dir /etc/ringlane and one node on each host]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Print the paths and addresses as JSON.
    #[arg(long)]
    json: bool,
}

impl Security {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        match self.command {
            Command::Init(init) => init.run(),
        }
    }
}

impl Init {
    fn run(self) -> Result<(), Failure> {
        let (now, [password, metrics_password]) = time_and_passwords()?;
        let mut cluster = Cluster {
            nodes: nodes::assign(&self.nodes).map_err(Failure::Usage)?,
            out: absolute(&self.out)?,
            install_dir: absolute(self.install_dir.as_ref().unwrap_or(&self.out))?,
            data_dir: self.data_dir.as_deref().map(absolute).transpose()?,
            admin: self.admin,
            password,
            metrics_password,
        };
        if is_packaged(&cluster) {
            cluster.data_dir.get_or_insert_with(|| PACKAGED_DATA_DIR.to_owned());
        }
        let files = files(&cluster, now, self.days)
            .map_err(|error| format!("cannot create the certificates: {error}"))?;
        let out = &cluster.out;
        write_private_files(out.as_ref(), &files).map_err(|error| match error.kind() {
            io::ErrorKind::DirectoryNotEmpty => {
                format!("{out} is not empty, and keys are never overwritten: choose another --out")
            }
            _ => format!("cannot write into {out}: {error}"),
        })?;
        if self.json {
            output::print_json(&as_json(&cluster))
        } else {
            output::print(guide(&cluster))
        }
    }
}

fn user_name(text: &str) -> Result<String, &'static str> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-@".contains(c);
    if text.is_empty() || !text.chars().all(is_plain) {
        return Err("the name may contain only letters, digits and . _ - @");
    }
    if text == "ANONYMOUS" {
        return Err("this name is reserved for unauthenticated clients");
    }
    if text == METRICS_USER {
        return Err("this name is reserved for the scraper of the metrics");
    }
    Ok(text.to_owned())
}

/// Returns the path as it is written into settings, where some characters have a meaning.
fn absolute(path: &Path) -> Result<String, Failure> {
    let path = std::path::absolute(path).map_err(|error| format!("{}: {error}", path.display()))?;
    let is_special = |c: char| c.is_control() || ",:\\{}'".contains(c);
    let text = path.to_str().filter(|text| !text.contains(is_special)).ok_or_else(|| {
        Failure::Usage(format!("{}: choose a UTF-8 path without , : \\ {{ }} '", path.display()))
    })?;
    Ok(text.trim_end_matches('/').to_owned())
}

/// Returns the time since the Unix epoch and two passwords of 192 random bits.
fn time_and_passwords() -> Result<(Duration, [Secret; 2]), String> {
    let (sender, receiver) = mpsc::channel();
    let outcome = run_shards(&ShardConfig::single(), move |reactor| {
        let passwords = [[0; 24]; 2].map(|mut bytes| {
            reactor.fill_secure(&mut bytes);
            Secret::new(URL_SAFE_NO_PAD.encode(bytes))
        });
        let now = Duration::from_millis(reactor.wall_clock_ms().unsigned_abs());
        let _ = sender.send((now, passwords));
        std::future::ready(Ok(()))
    });
    outcome.map_err(|error| error.to_string())?;
    Ok(receiver.try_recv().expect("the shard has run"))
}

fn files(
    cluster: &Cluster,
    now: Duration,
    days: u32,
) -> Result<Vec<(PathBuf, String)>, rcgen::Error> {
    let authority = Authority::new(now)?;
    let mut files = vec![
        ("ca.pem".into(), authority.certificate.clone()),
        ("ca.key".into(), authority.key()),
        ("admin.properties".into(), cluster.java_client()),
        ("admin-librdkafka.properties".into(), cluster.librdkafka_client()),
        ("metrics.password".into(), cluster.metrics_password.expose().to_owned()),
    ];
    for node in &cluster.nodes {
        let own = [
            ("server.properties", cluster.server(node)),
            ("secrets.properties", cluster.secrets()),
            ("node.pem", authority.issue(&node.host, now, days)?),
            ("ca.pem", authority.certificate.clone()),
        ];
        files.extend(own.map(|(name, text)| (format!("node-{}/{name}", node.id).into(), text)));
    }
    Ok(files)
}

fn as_json(cluster: &Cluster) -> serde_json::Value {
    let out = &cluster.out;
    let node = |node: &Node| {
        let config = format!("{out}/node-{}/server.properties", node.id);
        json!({"id": node.id, "address": node.address(0), "config": config})
    };
    json!({
        "directory": out,
        "bootstrap": cluster.bootstrap(),
        "admin": cluster.admin,
        "command_config": format!("{out}/admin.properties"),
        "ca": format!("{out}/ca.pem"),
        "nodes": cluster.nodes.iter().map(node).collect::<Vec<_>>(),
    })
}

/// Returns whether the nodes are to run in the packages' systemd unit, which starts one on a host.
fn is_packaged(cluster: &Cluster) -> bool {
    cluster.install_dir == PACKAGED_DIR && cluster.nodes.iter().all(|node| node.index_on_host == 0)
}

fn guide(cluster: &Cluster) -> String {
    let Cluster { out, admin, install_dir, .. } = cluster;
    let start = |node: &Node| {
        let home = cluster.home(node);
        format!("  ringlane start --config '{home}/server.properties'    # on {}\n", node.host)
    };
    let start_packaged = |node: &Node| {
        format!(
            "  # on {host}, as root
  chown -R ringlane: {home}
  ln -sf {home}/server.properties {PACKAGED_DIR}/server.properties
  ringlane start --config {PACKAGED_DIR}/server.properties --check
  systemctl enable ringlane; systemctl restart --no-block ringlane
",
            host = node.host,
            home = cluster.home(node)
        )
    };
    let start = |node| if is_packaged(cluster) { start_packaged(node) } else { start(node) };
    let first_step = if out == install_dir && cluster.nodes.iter().all(Node::is_loopback) {
        "Start each node".to_owned()
    } else {
        format!("Copy each node-N into {install_dir} on its host, and start it")
    };
    format!(
        "Wrote {out}:
  node-N/                      a node's settings, key and certificate
  admin.properties             logs in as {admin}, for ringlane and Java clients
  admin-librdkafka.properties  the same for kcat and other librdkafka clients
  metrics.password             for Prometheus, whose user {METRICS_USER} may only read the metrics
  ca.pem                       the CA certificate, which every client needs
  ca.key                       signs new nodes: move it to a safe place

{first_step}:
{}
Then connect:
  ringlane topic list --bootstrap {} --command-config '{out}/admin.properties'

Add users with `ringlane user`, and their permissions with `ringlane acl`.
",
        cluster.nodes.iter().map(start).collect::<String>(),
        cluster.bootstrap(),
    )
}
