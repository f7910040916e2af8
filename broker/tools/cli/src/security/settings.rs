//! The text of the server and client properties that `ringlane security init` writes.

use ringlane_properties::Secret;

use super::certificates::NODE_NAME;
use super::nodes::Node;

/// Each listener with its offset from the node's client port.
const CONTROLLER: (&str, u16) = ("CONTROLLER", 1);
const LISTENERS: [(&str, u16); 3] = [("CLIENT", 0), CONTROLLER, ("INTERNAL", 2)];

/// It has no ACL, because its password reaches the metrics listener unencrypted.
pub(super) const METRICS_USER: &str = "metrics";

const FIRST_METRICS_PORT: u16 = 9404;
const FIRST_CONSOLE_PORT: u16 = 9480;

/// The cluster to set up. Paths are absolute.
pub(super) struct Cluster {
    pub(super) nodes: Vec<Node>,
    pub(super) admin: String,
    pub(super) password: Secret,
    pub(super) metrics_password: Secret,
    pub(super) out: String,
    pub(super) install_dir: String,
    pub(super) data_dir: Option<String>,
}

fn join(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(",")
}

/// Java reads properties as Latin-1.
fn escape_for_java(text: &str) -> String {
    let escape = |unit: u16| match u8::try_from(unit) {
        Ok(byte) if byte.is_ascii() => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    text.encode_utf16().map(escape).collect()
}

impl Cluster {
    pub(super) fn bootstrap(&self) -> String {
        join(self.nodes.iter().map(|node| node.address(0)))
    }

    /// The directory of a node's files on its host.
    pub(super) fn home(&self, node: &Node) -> String {
        format!("{}/node-{}", self.install_dir, node.id)
    }

    pub(super) fn server(&self, node: &Node) -> String {
        [self.membership(node), listeners(node), self.security(node)].join("\n")
    }

    fn membership(&self, node: &Node) -> String {
        let id = node.id;
        let roles = if node.is_controller { "broker,controller" } else { "broker" };
        let voters = self.nodes.iter().filter(|node| node.is_controller);
        let voters = join(voters.map(|node| format!("{}@{}", node.id, node.address(CONTROLLER.1))));
        let data = match &self.data_dir {
            Some(directory) => format!("{directory}/node-{id}"),
            None => format!("{}/data", self.home(node)),
        };
        let is_beside = |it: &&Node| it.host == node.host || it.is_loopback() && node.is_loopback();
        let pinning = match self.nodes.iter().filter(is_beside).count() {
            1 => "",
            _ => "# Other nodes use this host's CPUs too.\nringlane.shards.pinned=false\n",
        };
        format!(
            "node.id={id}
process.roles={roles}
controller.quorum.voters={voters}
log.dirs={data}
{pinning}"
        )
    }

    fn security(&self, node: &Node) -> String {
        let (home, admin) = (self.home(node), &self.admin);
        let audit = match &self.data_dir {
            Some(directory) => format!("{directory}/node-{}-audit.log", node.id),
            None => format!("{home}/audit.log"),
        };
        format!(
            "# Nodes authenticate each other with certificates. A renewed file needs no restart.
ssl.keystore.type=PEM
ssl.keystore.location={home}/node.pem
ssl.truststore.type=PEM
ssl.truststore.location={home}/ca.pem
ssl.client.auth=required

# Clients log in with a password. After the first start, the initial users and
# secrets.properties can be removed.
listener.name.client.ssl.client.auth=none
sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256
ringlane.sasl.scram.initial.users=${{file:{home}/secrets.properties:initial.users}}

# Everything that no ACL allows is denied, except to super users.
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:{admin};User:CN={NODE_NAME}
ringlane.metrics.allowed.users=User:{METRICS_USER}
ringlane.audit.log.file={audit}
"
        )
    }

    pub(super) fn secrets(&self) -> String {
        let (admin, password) = (&self.admin, self.password.expose());
        format!(
            "initial.users=SCRAM-SHA-512=[name={admin},password={password}],\
             SCRAM-SHA-512=[name={METRICS_USER},password={}]\n",
            self.metrics_password.expose()
        )
    }

    pub(super) fn java_client(&self) -> String {
        let (admin, password) = (&self.admin, self.password.expose());
        format!(
            "bootstrap.servers={}
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location={}/ca.pem
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \\
  username=\"{admin}\" password=\"{password}\";
",
            self.bootstrap(),
            escape_for_java(&self.out),
        )
    }

    pub(super) fn librdkafka_client(&self) -> String {
        let (admin, password, out) = (&self.admin, self.password.expose(), &self.out);
        format!(
            "bootstrap.servers={}
security.protocol=SASL_SSL
ssl.ca.location={out}/ca.pem
sasl.mechanism=SCRAM-SHA-512
sasl.username={admin}
sasl.password={password}
",
            self.bootstrap(),
        )
    }
}

fn listeners(node: &Node) -> String {
    let list = |address: fn(&Node, u16) -> String| {
        let served = LISTENERS.into_iter().filter(|it| node.is_controller || *it != CONTROLLER);
        join(served.map(|(name, offset)| format!("{name}://{}", address(node, offset))))
    };
    format!(
        "listeners={}
advertised.listeners={}
listener.security.protocol.map=CLIENT:SASL_SSL,CONTROLLER:SSL,INTERNAL:SSL
controller.listener.names=CONTROLLER
inter.broker.listener.name=INTERNAL
ringlane.metrics.listener=127.0.0.1:{}
ringlane.console.listener=127.0.0.1:{}
",
        list(Node::bound_address),
        list(Node::address),
        FIRST_METRICS_PORT + node.index_on_host,
        FIRST_CONSOLE_PORT + node.index_on_host,
    )
}
