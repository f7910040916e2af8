//! Runs the crate `ringlane_mirror` on a shard.

mod acls;
mod replica;
pub(crate) mod settled;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use ringlane_acl::Acl;
use ringlane_admin::replication_defaults;
use ringlane_client::manage::{self, Call};
use ringlane_config::{GroupSettings, TopicConfig};
use ringlane_controller::{BrokerId, ClusterImage, Command, Extension, Outcome, RecordChange};
use ringlane_mirror::{
    AclChange, Envelope, Error, Host, Key, LocalFuture, Replica, Reply, Service, Settled,
};
use ringlane_reactor::{Notified, Reactor, ShardId};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::ManageRequest;

use crate::cluster::{self, ControllerUnavailable, remote_heads, topic_creation};
use crate::coordinator::{OFFSETS_TOPIC, partition_of};
use crate::security::enforcement;
use crate::shard::{InterBrokerClient, Shard, detach};
use crate::{peers, tiering};

type Result<T> = std::result::Result<T, Error>;

struct ShardHost {
    shard: Rc<Shard>,
    /// Not the shard's own client: transaction markers must not wait behind these calls.
    clients: [InterBrokerClient; Envelope::LANES],
}

/// Runs for as long as the shard lives.
pub(crate) async fn run(shard: Rc<Shard>) {
    let host = ShardHost { shard: shard.clone(), clients: Default::default() };
    let service = Rc::new(Service::new(Rc::new(host)));
    shard.mirrors.0.replace(Rc::downgrade(&service));
    service.run().await;
}

/// Passes a message to the shard of this broker that it is for.
pub(crate) async fn deliver(shard: &Rc<Shard>, envelope: Envelope) -> Result<Reply> {
    let to = ShardId(envelope.core);
    if to.0 >= shard.reactor.shard_count() {
        return Err(Error::unavailable("the broker has restarted with fewer cores"));
    }
    let job = move |shard: &Rc<Shard>| {
        let service = shard.mirrors.service();
        async move { service?.serve(envelope).await }
    };
    shard.router.call(shard, to, job).await
}

fn no_controller(_: ControllerUnavailable) -> Error {
    Error::unavailable("no active controller responded; the change may still take effect")
}

fn share_error(code: ErrorCode) -> Error {
    Error::unavailable(format!("this cluster's share coordinator: {}", code.name()))
}

impl ShardHost {
    async fn send_to_other(&self, to: BrokerId, envelope: Envelope) -> Result<Reply> {
        let (shard, image) = (&self.shard, self.image());
        let endpoint = peers::endpoint(&image, &shard.config, to, None);
        let endpoint = endpoint.ok_or_else(|| {
            Error::unavailable("the target broker has no address that this broker knows")
        })?;
        let body = manage::encode(&envelope).map_err(Error::unavailable)?;
        let request = ManageRequest { name: Envelope::NAME, body: &body };
        let answer = self.clients[envelope.lane()].call(shard, to, endpoint, 0, &request).await;
        answer.and_then(|answer| manage::decode::<Envelope>(&answer)).map_err(|error| match error {
            ringlane_client::Error::Refused(it) if it.code == ErrorCode::INVALID_REQUEST => {
                Error::Invalid(it.message.unwrap_or_default())
            }
            error => Error::unavailable(error),
        })
    }
}

impl Host for ShardHost {
    fn reactor(&self) -> &Reactor {
        &self.shard.reactor
    }

    fn broker(&self) -> BrokerId {
        self.shard.broker()
    }

    fn broker_count(&self) -> usize {
        self.image().brokers().len().max(self.shard.config.listed_broker_count())
    }

    fn factor_of_copy(&self, original: usize) -> i16 {
        replication_defaults::factor_of_copy(&self.shard.config, &self.image(), original)
    }

    fn image(&self) -> Arc<ClusterImage> {
        self.shard.image.current()
    }

    fn image_changed(&self) -> Notified {
        self.shard.image.changed()
    }

    fn replica(&self, key: Key) -> Option<Rc<dyn Replica>> {
        replica::of(&self.shard, self.shard.partitions.find(key)?)
    }

    fn read_only_replicas(&self) -> Vec<Rc<dyn Replica>> {
        let read_only = self.shard.partitions.all().into_iter().filter(|it| it.is_mirror());
        // A promotion must not abort the transactions whose outcome the bucket knows.
        let read_only = read_only.filter(|it| !remote_heads::owes_markers(&self.shard, it));
        read_only.filter_map(|partition| replica::of(&self.shard, partition)).collect()
    }

    fn submit(&self, command: Command) -> LocalFuture<'_, Result<Outcome>> {
        Box::pin(async move { cluster::submit(&self.shard, command).await.map_err(no_controller) })
    }

    fn submit_extension(&self, extension: Extension) -> LocalFuture<'_, Result<Outcome>> {
        Box::pin(async move {
            cluster::submit_extension(&self.shard, extension).await.map_err(no_controller)
        })
    }

    fn send(&self, to: BrokerId, envelope: Envelope) -> LocalFuture<'_, Result<Reply>> {
        if to == self.broker() {
            return Box::pin(deliver(&self.shard, envelope));
        }
        Box::pin(self.send_to_other(to, envelope))
    }

    fn call_locally(&self, frame: Bytes) -> LocalFuture<'_, Result<Bytes>> {
        let response = self.shard.call_locally(frame);
        Box::pin(async { response.await.ok_or_else(|| Error::unavailable("a request failed")) })
    }

    fn coordinator<'a>(&'a self, group: &'a str) -> LocalFuture<'a, Result<BrokerId>> {
        Box::pin(async move {
            if self.image().topic(OFFSETS_TOPIC).is_none() {
                let names = [OFFSETS_TOPIC.to_owned()];
                let created = topic_creation::create_with_defaults(&self.shard, &names).await;
                created.map_err(no_controller)?;
            }
            let image = self.image();
            let index = partition_of(&image, OFFSETS_TOPIC, group).ok();
            let leader = index.and_then(|index| image.partition(OFFSETS_TOPIC, index)?.leader);
            leader.ok_or_else(|| {
                Error::unavailable(format!("group {group} has no coordinator in this cluster"))
            })
        })
    }

    fn topic_defaults(&self) -> BTreeMap<String, String> {
        let image = self.image();
        let mut defaults = TopicConfig::defaults(&self.shard.settings(&image));
        let replicas = replication_defaults::replica_count(&self.shard.config, &image) as usize;
        defaults.min_insync_replicas = image.min_in_sync_setting(None, replicas) as i32;
        let names = TopicConfig::SETTINGS.iter().map(|setting| setting.name);
        names.filter_map(|name| Some((name.to_owned(), defaults.show(name)?))).collect()
    }

    fn reject_setting(&self, key: &str, value: &str) -> Option<String> {
        TopicConfig::check(key, value, &self.shard.config).err()
    }

    fn reject_settings(
        &self,
        existing: Option<&str>,
        overrides: &BTreeMap<String, String>,
    ) -> Option<String> {
        let settings = self.shard.settings(&self.image());
        TopicConfig::check_together(&settings, overrides)
            .and_then(|()| tiering::check_topic(&self.shard, &settings, existing, overrides))
            .err()
    }

    fn group_settings(&self, image: &ClusterImage, group: &str) -> BTreeMap<String, String> {
        GroupSettings::overrides(image, group)
    }

    fn reject_group_setting(&self, key: &str, value: &str) -> Option<String> {
        GroupSettings::check(&self.shard.settings(&self.image()), key, value).err()
    }

    fn set_group_settings(
        &self,
        image: &ClusterImage,
        group: &str,
        overrides: &BTreeMap<String, String>,
    ) -> Option<RecordChange> {
        Some(GroupSettings::change(image, group, overrides))
    }

    fn settled_count<'a>(&'a self, group: &'a str, key: Key) -> LocalFuture<'a, Result<i64>> {
        Box::pin(async move { settled::count(&self.shard, group, key).await.map_err(share_error) })
    }

    fn settle<'a>(&'a self, group: &'a str, key: Key, it: Settled) -> LocalFuture<'a, Result<()>> {
        Box::pin(
            async move { settled::write(&self.shard, group, key, it).await.map_err(share_error) },
        )
    }

    fn enforces_acls(&self) -> bool {
        self.shard.authorizer.is_enabled()
    }

    fn allows_everyone_without_acls(&self) -> bool {
        self.shard.config.allows_everyone_if_no_acl_found()
    }

    fn acl_key(&self, acl: &ringlane_mirror::Acl) -> Option<Vec<u8>> {
        Some(acls::from_codes(acl)?.to_key())
    }

    fn acl_of_key(&self, key: &[u8]) -> Option<ringlane_mirror::Acl> {
        Acl::from_key(key).map(acls::to_codes)
    }

    fn submit_acls(
        &self,
        extension: Extension,
        mirror: &str,
        changes: Vec<AclChange>,
    ) -> LocalFuture<'_, Result<Outcome>> {
        let creates = changes.iter().any(|change| change.is_created);
        let submit = acls::submit(self.shard.clone(), extension, mirror.to_owned(), changes);
        Box::pin(async move {
            if creates {
                enforcement::check_new_acls(&self.shard.image.current())
                    .map_err(Error::unavailable)?;
            }
            acls::wait_for_audit_log(&self.shard).await;
            // The change takes effect even if its round is interrupted.
            detach(&self.shard, submit, ()).await.map_err(no_controller)
        })
    }
}
