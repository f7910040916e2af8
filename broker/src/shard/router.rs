//! Runs jobs on other shards. A job is a closure for the shard that owns the data. The jobs of one
//! shard begin in the order of submission, up to the first poll of their futures. After that they
//! overlap. So appends keep their order, and a wait for the disk blocks no other job.
//!
//! A job has the priority of the task that submits it. What other nodes wait for travels through a
//! second mailbox, and overtakes the jobs of clients. In each mailbox, replies and the jobs that go
//! to all shards overtake other jobs, so probes do not wait behind seconds of clients' work.

use std::any::Any;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use ringlane_reactor::{Mailbox, Mesh, Meter, Notify, Queue, Sender, ShardId, Task, race};

use super::Shard;
use super::replies::{Finished, Replies, Reply, Ticket};

type LocalFuture<T> = Pin<Box<dyn Future<Output = T>>>;

type BoxedJob<T> = Box<dyn FnOnce(&Rc<Shard>) -> LocalFuture<T> + Send>;

fn boxed<F: Future + 'static>(
    job: impl FnOnce(&Rc<Shard>) -> F + Send + 'static,
) -> BoxedJob<F::Output> {
    Box::new(move |shard| Box::pin(job(shard)))
}

/// Who waits for the result of a job.
#[derive(Clone, Copy)]
struct Origin {
    shard: ShardId,
    ticket: Ticket,
    priority: Queue,
}

/// The mailboxes of a broker's shards: those for clients' work, and those for nodes'.
#[derive(Clone)]
pub(crate) struct Meshes([Mesh<Message>; 2]);

impl Meshes {
    pub(crate) fn new(shards: u16) -> Self {
        Self([(); 2].map(|()| Mesh::new(shards, MAILBOX_JOBS_MAX)))
    }
}

/// What travels between shards.
pub(crate) struct Message(Content);

enum Content {
    Job(Box<dyn Job>),
    /// One of the jobs of [`Router::call_all`].
    Broadcast(Box<dyn Job>),
    Finished(Ticket, Box<dyn Finished>),
}

trait Job: Send {
    /// Returns its priority, and takes the meter that its time counts on.
    fn terms(&mut self) -> (Queue, Option<Meter>);

    /// Begins the job. Returns the future that completes it and sends it back, if it needs one.
    fn begin(self: Box<Self>, shard: &Rc<Shard>) -> Option<LocalFuture<()>>;
}

/// One allocation carries a job to its shard and the result back.
struct Call<J, T> {
    origin: Origin,
    meter: Option<Meter>,
    job: Option<J>,
    result: Option<T>,
}

impl<J, F, T> Job for Call<J, T>
where
    J: FnOnce(&Rc<Shard>) -> F + Send + 'static,
    F: Future<Output = T> + 'static,
    T: Send + 'static,
{
    fn terms(&mut self) -> (Queue, Option<Meter>) {
        (self.origin.priority, self.meter.take())
    }

    fn begin(mut self: Box<Self>, shard: &Rc<Shard>) -> Option<LocalFuture<()>> {
        let future = self.job.take().expect("a job begins once")(shard);
        let shard = shard.clone();
        Some(Box::pin(async move {
            self.result = Some(future.await);
            shard.router.send_back(self.origin, self);
        }))
    }
}

impl<J: Send, T: Send + 'static> Finished for Call<J, T> {
    fn result(&mut self) -> &mut dyn Any {
        &mut self.result
    }
}

/// A value on the shard to which [`Router::forward`] has sent it. [`Router::respond`] returns it.
pub(crate) struct Forwarded<T>(Box<Call<Receive<T>, T>>);

/// What the other shard does with a forwarded value.
struct Receive<T>(fn(&Rc<Shard>, Forwarded<T>));

impl<T> Forwarded<T> {
    pub(crate) fn value(&mut self) -> &mut T {
        self.0.result.as_mut().expect("only the origin takes it")
    }
}

impl<T: Send + 'static> Job for Call<Receive<T>, T> {
    fn terms(&mut self) -> (Queue, Option<Meter>) {
        (self.origin.priority, self.meter.take())
    }

    fn begin(mut self: Box<Self>, shard: &Rc<Shard>) -> Option<LocalFuture<()>> {
        let Receive(receive) = self.job.take().expect("a job begins once");
        receive(shard, Forwarded(self));
        None
    }
}

/// How many messages a mailbox holds before its senders wait.
const MAILBOX_JOBS_MAX: usize = 4096;

/// One shard's senders to all shards of its broker.
pub(crate) struct Router {
    own: ShardId,
    /// In the order of [`Meshes`].
    routes: [Route; 2],
    replies: Rc<Replies>,
}

/// The senders of one mesh.
struct Route {
    senders: Vec<Sender<Message>>,
    /// Results that found the mailbox of their origin full.
    unsent: RefCell<VecDeque<(ShardId, Message)>>,
    has_unsent: Notify,
}

impl Router {
    /// The router of shard `own` over `meshes`, which join `shards` shards.
    pub(crate) fn new(meshes: &Meshes, own: ShardId, shards: u16) -> Self {
        let route = |mesh: &Mesh<Message>| Route {
            senders: (0..shards).map(|shard| mesh.sender_between(own, ShardId(shard))).collect(),
            unsent: RefCell::default(),
            has_unsent: Notify::new(),
        };
        Self { own, routes: meshes.0.each_ref().map(route), replies: Rc::default() }
    }

    fn route(&self, priority: Queue) -> &Route {
        &self.routes[usize::from(priority.serves_nodes())]
    }

    /// Runs `job` on shard `to`. This call ends when the job is in `to`'s mailbox (or, on this very
    /// shard, has begun); the reply is the result of its future. The job runs to its end whether
    /// anyone waits for that or not.
    pub(crate) async fn submit<T, F>(
        &self,
        shard: &Rc<Shard>,
        to: ShardId,
        job: impl FnOnce(&Rc<Shard>) -> F + Send + 'static,
    ) -> Reply<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + 'static,
    {
        if to == self.own {
            return begin_here(shard, job(shard), ()).await;
        }
        let (call, reply) = self.open(job);
        self.send_job(shard, to, Content::Job(call)).await;
        reply
    }

    /// As [`Router::submit`]; `kept` stays on this shard until the job has ended.
    pub(crate) async fn submit_keeping<T, F>(
        &self,
        shard: &Rc<Shard>,
        to: ShardId,
        job: impl FnOnce(&Rc<Shard>) -> F + Send + 'static,
        kept: impl Sized + 'static,
    ) -> Reply<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + 'static,
    {
        if to == self.own {
            return begin_here(shard, job(shard), kept).await;
        }
        let (call, reply) = self.open(job);
        let ticket = call.origin.ticket;
        self.send_job(shard, to, Content::Job(call)).await;
        self.replies.keep(ticket, Box::new(kept));
        reply
    }

    /// Like [`Router::submit_keeping`] to another shard, for a job without a future or task. That
    /// shard calls `receive`, and later [`Router::respond`]. The reply is the value as it is then.
    pub(crate) async fn forward<T: Send + 'static>(
        &self,
        shard: &Shard,
        to: ShardId,
        value: T,
        receive: fn(&Rc<Shard>, Forwarded<T>),
        kept: impl Sized + 'static,
    ) -> Reply<T> {
        let (mut call, reply) = self.open(Receive(receive));
        let ticket = call.origin.ticket;
        call.result = Some(value);
        self.send_job(shard, to, Content::Job(call)).await;
        self.replies.keep(ticket, Box::new(kept));
        reply
    }

    /// Returns a forwarded value to its origin.
    pub(crate) fn respond<T: Send + 'static>(&self, Forwarded(call): Forwarded<T>) {
        self.send_back(call.origin, call);
    }

    fn open<J, T>(&self, job: J) -> (Box<Call<J, T>>, Reply<T>) {
        let (ticket, reply) = self.replies.open();
        let origin = Origin { shard: self.own, ticket, priority: Queue::current().inherited() };
        (Box::new(Call { origin, meter: Meter::current(), job: Some(job), result: None }), reply)
    }

    async fn send_job(&self, shard: &Shard, to: ShardId, job: Content) {
        shard.metrics.cross_shard_jobs.increment();
        self.route(Queue::current()).senders[usize::from(to.0)].send(Message(job)).await;
    }

    fn send_back(&self, origin: Origin, finished: Box<dyn Finished>) {
        let message = Message(Content::Finished(origin.ticket, finished));
        let route = self.route(origin.priority);
        if let Err(message) = route.senders[usize::from(origin.shard.0)].try_send(message) {
            route.unsent.borrow_mut().push_back((origin.shard, message));
            route.has_unsent.notify_all();
        }
    }

    /// Runs `job` on shard `to` and waits for its result. Unlike [`Router::submit`] it boxes the
    /// job, so that the rest is compiled once for each type of result, and not for each caller.
    pub(crate) async fn call<T, F>(
        &self,
        shard: &Rc<Shard>,
        to: ShardId,
        job: impl FnOnce(&Rc<Shard>) -> F + Send + 'static,
    ) -> T
    where
        T: Send + 'static,
        F: Future<Output = T> + 'static,
    {
        self.submit(shard, to, boxed(job)).await.await
    }

    /// Runs a job on every shard and waits for all results, in order of shard.
    pub(crate) async fn call_all<T, F>(
        &self,
        shard: &Rc<Shard>,
        job: impl Fn(&Rc<Shard>) -> F + Clone + Send + 'static,
    ) -> Vec<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + 'static,
    {
        self.broadcast(shard, &|| boxed(job.clone()), Content::Broadcast).await
    }

    /// Like [`Router::call_all`], but the job begins behind those that this shard has submitted
    /// through the same mailbox.
    pub(crate) async fn call_all_in_order<T, F>(
        &self,
        shard: &Rc<Shard>,
        job: impl Fn(&Rc<Shard>) -> F + Clone + Send + 'static,
    ) -> Vec<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + 'static,
    {
        self.broadcast(shard, &|| boxed(job.clone()), Content::Job).await
    }

    async fn broadcast<T: Send + 'static>(
        &self,
        shard: &Rc<Shard>,
        new_job: &dyn Fn() -> BoxedJob<T>,
        content: fn(Box<dyn Job>) -> Content,
    ) -> Vec<T> {
        let mut replies = Vec::with_capacity(shard.reactor.shard_count().into());
        for to in (0..shard.reactor.shard_count()).map(ShardId) {
            if to == self.own {
                replies.push(begin_here(shard, new_job()(shard), ()).await);
                continue;
            }
            let (call, reply) = self.open(new_job());
            self.send_job(shard, to, content(call)).await;
            replies.push(reply);
        }
        let mut results = Vec::with_capacity(replies.len());
        for reply in replies {
            results.push(reply.await);
        }
        results
    }
}

/// Begins a job on this very shard.
async fn begin_here<T: Send + 'static>(
    shard: &Shard,
    future: impl Future<Output = T> + 'static,
    kept: impl Sized + 'static,
) -> Reply<T> {
    let mut future: LocalFuture<T> = Box::pin(future);
    match poll_once(&mut future).await {
        Poll::Ready(value) => Reply::Ready(Some(value)),
        // Spawns a task. A pending append blocks later ones until it is polled again, and the
        // receiver of the reply may first wait for something else, such as a slow client.
        Poll::Pending => detach(shard, future, kept),
    }
}

/// Awaits `work` in a task of its own, which holds on to `kept` until then.
pub(crate) fn detach<T: Send + 'static>(
    shard: &Shard,
    work: impl Future<Output = T> + 'static,
    kept: impl Sized + 'static,
) -> Reply<T> {
    let (mut call, reply) = shard.router.open(());
    let (replies, Origin { ticket, priority, .. }) = (shard.router.replies.clone(), call.origin);
    let work = async move {
        call.result = Some(Meter::follow(call.meter.take(), pin!(work)).await);
        drop(kept);
        replies.complete(ticket, call);
    };
    shard.reactor.spawn(priority, work).detach();
    reply
}

/// Starts the tasks that run what other shards submit, and deliver their replies.
pub(crate) fn run_jobs(shard: &Rc<Shard>, meshes: &Meshes) -> [Task<()>; 2] {
    [Queue::Client, Queue::Controller].map(|queue| {
        let priority = queue;
        let mesh = &meshes.0[usize::from(priority.serves_nodes())];
        let (own, mailbox) = (shard.clone(), mesh.mailbox(shard.reactor.shard()));
        let run = async move {
            race(receive(&own, mailbox), send_unsent(own.router.route(priority))).await;
        };
        shard.reactor.spawn(queue, run)
    })
}

/// Never waits for room in another mailbox, whose shard might be waiting for room in this one.
async fn receive(shard: &Rc<Shard>, mailbox: Mailbox<Message>) {
    let mut backlog = VecDeque::new();
    loop {
        match next(&mailbox, &mut backlog).await {
            Content::Job(job) | Content::Broadcast(job) => begin(shard, job),
            Content::Finished(ticket, finished) => shard.router.replies.complete(ticket, finished),
        }
        shard.reactor.yield_if_due().await;
    }
}

/// Returns the next message that may overtake, or else the oldest. The others wait in `backlog`.
async fn next(mailbox: &Mailbox<Message>, backlog: &mut VecDeque<Content>) -> Content {
    poll_fn(|cx| {
        while backlog.len() < MAILBOX_JOBS_MAX
            && let Poll::Ready(Message(content)) = pin!(mailbox.receive()).poll(cx)
        {
            if matches!(content, Content::Broadcast(_) | Content::Finished(..)) {
                return Poll::Ready(content);
            }
            backlog.push_back(content);
        }
        backlog.pop_front().map_or(Poll::Pending, Poll::Ready)
    })
    .await
}

/// Runs a job up to its first wait, and gives it a task if it has one.
fn begin(shard: &Rc<Shard>, mut job: Box<dyn Job>) {
    let (priority, meter) = job.terms();
    // The jobs behind it would wait for its reads. No later job depends on their order.
    if priority == Queue::Bulk {
        let own = shard.clone();
        let read = async move {
            if let Some(rest) = job.begin(&own) {
                rest.await;
            }
        };
        return shard.reactor.spawn(priority, Meter::follow(meter, Box::pin(read))).detach();
    }
    let (own, running) = (Queue::current(), meter.as_ref().map(Meter::start));
    priority.adopt();
    let mut rest = job.begin(shard);
    // The task polls it again, with a real waker.
    rest.take_if(|rest| rest.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready());
    own.adopt();
    drop(running);
    if let Some(rest) = rest {
        shard.reactor.spawn(priority, Meter::follow(meter, rest)).detach();
    }
}

async fn send_unsent(route: &Route) {
    loop {
        let next = route.unsent.borrow_mut().pop_front();
        match next {
            Some((to, message)) => route.senders[usize::from(to.0)].send(message).await,
            None => route.has_unsent.notified().await,
        }
    }
}

/// Polls `future` once. Whoever holds it on must poll it again.
async fn poll_once<T>(future: &mut LocalFuture<T>) -> Poll<T> {
    poll_fn(|cx| Poll::Ready(future.as_mut().poll(cx))).await
}

#[test]
fn a_broadcast_overtakes_jobs_which_keep_their_order() {
    let (mesh, cx) = (Mesh::new(1, 8), &mut Context::from_waker(Waker::noop()));
    let meshes = Meshes([mesh.clone(), Mesh::new(1, 1)]);
    let (router, mailbox) = (Router::new(&meshes, ShardId(0), 1), mesh.mailbox(ShardId(0)));
    let call = || -> Box<dyn Job> { router.open::<_, ()>(|_: &Rc<Shard>| async {}).0 };
    let address = |job: &dyn Job| std::ptr::from_ref(job).addr();
    let jobs = [call(), call()];
    let addresses = jobs.each_ref().map(|job| address(&**job));
    for content in jobs.map(Content::Job).into_iter().chain([Content::Broadcast(call())]) {
        assert!(router.routes[0].senders[0].try_send(Message(content)).is_ok());
    }
    let mut backlog = VecDeque::new();
    let mut take = || pin!(next(&mailbox, &mut backlog)).poll(cx);
    assert!(matches!(take(), Poll::Ready(Content::Broadcast(_))));
    for expected in addresses {
        assert!(matches!(take(), Poll::Ready(Content::Job(job)) if address(&*job) == expected));
    }
    assert!(take().is_pending());
}

#[test]
fn results_that_find_a_full_mailbox_are_sent_when_it_has_room() {
    let (mesh, cx) = (Mesh::new(1, 1), &mut Context::from_waker(Waker::noop()));
    let meshes = Meshes([mesh.clone(), Mesh::new(1, 1)]);
    let (router, mailbox) = (Router::new(&meshes, ShardId(0), 1), mesh.mailbox(ShardId(0)));
    for _ in 0..3 {
        let (call, _) = router.open::<(), ()>(());
        router.send_back(call.origin, call);
    }
    let mut sending = pin!(send_unsent(&router.routes[0]));
    for _ in 0..3 {
        assert!(sending.as_mut().poll(cx).is_pending());
        assert!(pin!(mailbox.receive()).poll(cx).is_ready());
    }
    assert!(
        router.routes[0].unsent.borrow().is_empty()
            && pin!(mailbox.receive()).poll(cx).is_pending()
    );
}
