//! Chooses the partition of a key, and warns if the key's records seem to lie in another one.

use std::cell::{Cell, OnceCell};

use clap::ValueEnum;
use ringlane_client::keys::{KeySample, Partitioner};
use ringlane_client::{Client, Error, ProducerRecord};
use ringlane_command::output::eprint_line;

#[derive(Clone, Copy, ValueEnum)]
pub(super) enum PartitionerArg {
    /// As Java's producer.
    #[value(alias = "murmur2_random")]
    Murmur2,
    /// As librdkafka, and so confluent-kafka and kcat.
    #[value(aliases = ["consistent", "consistent_random"])]
    Crc32,
    /// As Sarama.
    #[value(alias = "fnv1a_random")]
    Fnv1a,
}

pub(super) struct Placement {
    client: Client,
    topic: String,
    chosen: Option<Partitioner>,
    /// Whether all records are tombstones.
    only_deletes: bool,
    warns: bool,
    /// Taken before the first record with a key.
    sample: OnceCell<KeySample>,
    has_warned: Cell<bool>,
}

impl Placement {
    pub(super) fn new(
        client: &Client,
        topic: &str,
        chosen: Option<PartitionerArg>,
        (only_deletes, warns): (bool, bool),
    ) -> Self {
        let chosen = chosen.map(|chosen| match chosen {
            PartitionerArg::Murmur2 => Partitioner::Murmur2,
            PartitionerArg::Crc32 => Partitioner::Crc32,
            PartitionerArg::Fnv1a => Partitioner::Fnv1a,
        });
        let (client, topic) = (client.clone(), topic.to_owned());
        let (sample, has_warned) = Default::default();
        Self { client, topic, chosen, only_deletes, warns, sample, has_warned }
    }

    /// Returns the partition of `record`, or `None` to leave that to the producer. A record
    /// follows or replaces those of its key only in their partition, so by default it goes there.
    pub(super) async fn partition(
        &self,
        record: &ProducerRecord<'_>,
        given: Option<i32>,
    ) -> Result<Option<i32>, Error> {
        let Some(key) = record.key else { return Ok(given) };
        // A partition that is given for a value is meant, as in the copy of a topic.
        if given.is_some() && !(self.only_deletes && self.warns) {
            return Ok(given);
        }
        let topic = self.client.topic(&self.topic).await?;
        if self.sample.get().is_none() && (self.warns || self.chosen.is_none()) {
            _ = self.sample.set(KeySample::take(&self.client, &topic).await);
        }
        let count = topic.partitions.len();
        let partition = match (given, self.chosen, self.sample.get()) {
            (Some(given), ..) => given,
            (_, None, Some(sample)) => sample.partition_among(key, count),
            (_, chosen, _) => chosen.unwrap_or(Partitioner::Murmur2).partition(key, count),
        };
        if self.warns && !self.has_warned.get() {
            self.warn(key, partition);
        }
        Ok(Some(partition))
    }

    fn warn(&self, key: &[u8], partition: i32) {
        let Some(sample) = self.sample.get() else { return };
        let Some(doubt) = sample.doubt(key, partition) else { return };
        let remedy = match sample.partitioner() {
            Some(fitting) if self.chosen.is_some_and(|chosen| chosen != fitting) => {
                format!("use --partitioner {}", fitting.name())
            }
            _ => "see --partition and --partitioner".to_owned(),
        };
        let what = if self.only_deletes { "tombstone" } else { "record" };
        eprint_line(format!(
            "warning: the {what} for the key {:.80} goes to partition {partition}, but {doubt}; \
             {remedy}",
            key.escape_ascii().to_string()
        ));
        self.has_warned.set(true);
    }
}
