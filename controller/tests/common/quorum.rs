//! Several simulated controllers that talk over the simulated network.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use super::commands::options;
use bytes::Bytes;
use ringlane_controller::{
    BrokerId, CallError, Controller, Endpoint, Lane, Member, Options, Quorum, ResponseFuture,
    Transport,
};
use ringlane_reactor::sim::{CrashKind, HostId, Simulation};
use ringlane_reactor::{AddressReservation, Queue, Reactor, Stream};

const PORT: u16 = 9093;
const DIR: &str = "/data/controller";

/// One connection for each message: simple, and order within a lane is kept by who waits.
struct OneByOne(Reactor, String);

async fn read_message(stream: &Stream) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    loop {
        if let Some(header) = bytes.first_chunk::<4>() {
            let len = u32::from_le_bytes(*header) as usize + 4;
            if bytes.len() >= len {
                return Ok(bytes[4..len].to_vec());
            }
        }
        let chunk = stream.read().await?;
        if chunk.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        bytes.extend_from_slice(&chunk);
    }
}

async fn write_message(stream: &Stream, message: Vec<u8>) -> io::Result<()> {
    let len = (message.len() as u32).to_le_bytes().to_vec();
    stream.write_all(vec![Bytes::from(len), Bytes::from(message)]).await
}

thread_local! {
    /// The lanes on which a node cannot be reached. A simulation runs in one thread.
    pub(crate) static BLOCKED: RefCell<Vec<(Endpoint, Lane)>> = RefCell::default();
    /// The hosts of each caller and of the address that it has called.
    pub(crate) static CALLS: RefCell<BTreeSet<(String, String)>> = RefCell::default();
}

impl Transport for OneByOne {
    fn call(
        &self,
        endpoint: &Endpoint,
        lane: Lane,
        message: Vec<u8>,
        timeout: Duration,
    ) -> ResponseFuture {
        CALLS.with_borrow_mut(|calls| calls.insert((self.1.clone(), endpoint.host.clone())));
        if BLOCKED.with_borrow(|blocked| blocked.contains(&(endpoint.clone(), lane))) {
            return Box::pin(async { Err(CallError::Unreachable("a firewall".to_owned())) });
        }
        let reactor = self.0.clone();
        let address = SocketAddr::new(endpoint.host.parse().expect("an address"), endpoint.port);
        Box::pin(async move {
            let exchange = async {
                let unreachable = |error: io::Error| CallError::Unreachable(error.to_string());
                let stream = reactor.connect(address).await.map_err(unreachable)?;
                let unanswered = |error: io::Error| CallError::Unanswered(error.to_string());
                write_message(&stream, message).await.map_err(unanswered)?;
                read_message(&stream).await.map_err(unanswered)
            };
            let timed_out = |_| CallError::Unanswered("it took too long".to_owned());
            reactor.timeout(timeout, exchange).await.unwrap_or_else(|e| Err(timed_out(e)))
        })
    }
}

/// A host with its controller, as long as it runs.
pub(crate) struct Host {
    pub(crate) host: HostId,
    pub(crate) controller: Rc<RefCell<Option<Controller>>>,
    /// Where it listens from its next start on.
    pub(crate) port: u16,
    ip: IpAddr,
    node: i32,
    quorum: Quorum,
}

/// A cluster of controllers. The world ends last: controllers hold parts of it.
pub(crate) struct Controllers {
    /// How long a broker may be silent.
    pub(crate) session_timeout: Duration,
    pub(crate) members: Vec<Host>,
    pub(crate) simulation: Simulation,
}

pub(crate) fn endpoint(node: i32) -> Endpoint {
    let host = IpAddr::from([10, 0, 0, node as u8]).to_string();
    Endpoint { listener: "CONTROLLER".to_owned(), host, port: PORT }
}

/// Where the copy of a node listens.
pub(crate) fn spare_endpoint(node: i32) -> Endpoint {
    Endpoint { host: IpAddr::from([10, 0, 1, node as u8]).to_string(), ..endpoint(node) }
}

async fn run(
    reactor: Reactor,
    node: i32,
    address: SocketAddr,
    quorum: Quorum,
    session_timeout: Duration,
    slot: Rc<RefCell<Option<Controller>>>,
) -> io::Result<()> {
    let directory = [node as u8; 16];
    let own = Endpoint { host: address.ip().to_string(), port: address.port(), ..endpoint(node) };
    let options = Options {
        member: Member { node, directory, endpoints: vec![own] },
        snapshot_every: 20,
        session_timeout,
        broker: BrokerId(node),
        ..options()
    };
    let transport = Rc::new(OneByOne(reactor.clone(), address.ip().to_string()));
    let opened = Controller::open(&reactor, Path::new(DIR), &options, transport).await;
    let controller = opened.map_err(io::Error::other)?;
    let listener = reactor.listen(&AddressReservation::simulated(address), 64)?;
    let (own, answering) = (reactor.clone(), controller.clone());
    let accept = async move {
        loop {
            let Ok(stream) = listener.accept().await else { continue };
            let controller = answering.clone();
            let answer = async move {
                if let Ok(message) = read_message(&stream).await {
                    let _ = write_message(&stream, controller.answer(&message).await).await;
                }
            };
            own.spawn(Queue::Controller, answer).detach();
        }
    };
    reactor.spawn(Queue::Controller, accept).detach();
    controller.join(&quorum, &options).await.map_err(io::Error::other)?;
    *slot.borrow_mut() = Some(controller.clone());
    reactor.terminated().await;
    controller.stop().await;
    Ok(())
}

impl Controllers {
    /// `count` hosts, numbered from 1, none of which runs.
    pub(crate) fn new(mut simulation: Simulation, count: i32) -> Self {
        let voters: Vec<_> = (1..=count).map(|node| (BrokerId(node), endpoint(node))).collect();
        let members = (1..=count)
            .map(|node| {
                let ip = IpAddr::from([10, 0, 0, node as u8]);
                let host = simulation.host(&format!("controller-{node}"), ip, 1);
                simulation.create_dir(host, "/data").expect("the disk is empty");
                let quorum = Quorum::Voters(voters.clone());
                Host { host, controller: Rc::default(), port: PORT, ip, node, quorum }
            })
            .collect();
        Self { session_timeout: Duration::from_secs(2), members, simulation }
    }

    /// Copies the files of a node to a spare host, which does not run yet. Returns its place.
    pub(crate) fn copy(&mut self, at: usize, quorum: Quorum) -> usize {
        let Host { host: original, node, .. } = self.members[at];
        let ip = spare_endpoint(node).host.parse().expect("an address");
        let host = self.simulation.host(&format!("copy-{node}"), ip, 1);
        for file in self.simulation.files(original) {
            let bytes = self.simulation.read_file(original, &file).expect("it is listed");
            self.simulation.write_file(host, file, &bytes).expect("the disk is empty");
        }
        self.members.push(Host { host, controller: Rc::default(), port: PORT, ip, node, quorum });
        self.members.len() - 1
    }

    /// Has a controller find the others in another way.
    pub(crate) fn set_quorum(&mut self, at: usize, quorum: Quorum) {
        self.members[at].quorum = quorum;
    }

    pub(crate) fn start(&mut self, at: usize) {
        let Host { host, controller, port, ip, node, quorum } = &self.members[at];
        let (slot, node, quorum) = (controller.clone(), *node, quorum.clone());
        let (at, timeout) = (SocketAddr::new(*ip, *port), self.session_timeout);
        let main = move |reactor| run(reactor, node, at, quorum.clone(), timeout, slot.clone());
        self.simulation.start(*host, main);
    }

    pub(crate) fn crash(&mut self, at: usize, kind: CrashKind) {
        self.members[at].controller.borrow_mut().take();
        self.simulation.crash(self.members[at].host, kind);
    }

    /// The controller of that host, once it is part of the cluster.
    pub(crate) fn controller(&self, at: usize) -> Option<Controller> {
        self.members[at].controller.borrow().clone()
    }

    /// Runs until `condition` holds, which is looked at every 10 ms.
    pub(crate) fn wait(&mut self, what: &str, condition: impl Fn(&[Host]) -> bool) {
        for _ in 0..6000 {
            if condition(&self.members) {
                return;
            }
            self.simulation.run_for(Duration::from_millis(10));
        }
        panic!("seed {}: not within a minute: {what}", self.simulation.seed());
    }

    /// The place of the active controller, once a running one is that.
    pub(crate) fn active(&mut self) -> usize {
        self.wait("a controller is active", |members| find_active(members).is_some());
        find_active(&self.members).expect("it was there")
    }
}

fn find_active(members: &[Host]) -> Option<usize> {
    members.iter().position(|member| {
        let controller = member.controller.borrow();
        let active = controller.as_ref().and_then(|controller| controller.quorum().active);
        active == Some(BrokerId(member.node))
    })
}
