//! `ringlane produce`: lines of standard input or whole files become records.

mod creation;
mod encode;
mod files;
mod json;
mod line_numbers;
mod lines;
mod placement;
mod splitter;
mod unwritten;

use std::cell::{Cell, RefCell};
use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use creation::Missing;
use encode::{Encoders, SchemaArgs, encode};
use line_numbers::LineNumbers;
use lines::Form;
use placement::{PartitionerArg, Placement};
use ringlane_batch::{Codec, Header};
use ringlane_client::{Acks, Client, Error, Ledger, Producer, ProducerConfig, ProducerRecord};
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::key_value;
use ringlane_command::output::eprint_line;
use ringlane_command::progress::Progress;
use ringlane_command::topic_name::TopicName;
use ringlane_reactor::{Either, Reactor, race};
use unwritten::Sent;

use super::consume::format::unescape;

/// How long records in flight may take to be acknowledged after SIGTERM or SIGINT.
const SIGNAL_GRACE: Duration = Duration::from_secs(1);

/// Write records to a topic: one per line of standard input, or one per file.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  echo hello | ringlane produce greetings
  ringlane produce orders --key-separator : < orders.txt     each line is KEY:VALUE
  echo paid | ringlane produce orders --key 17
  ringlane produce orders --key 17 --tombstone               deletes the key from a compacted topic
  ringlane produce logs --compression zstd < access.log
  ringlane produce files --file report.pdf picture.png --key-is-path
  ringlane produce notes --text < notes.txt                  lines from Windows or a spreadsheet
  ringlane consume orders --until-end --json | ringlane produce copy --json
  ringlane produce tree --file src/ --key-is-path            every file below src/
  ringlane produce orders --schema orders-value < orders.jsonl   JSON becomes Avro or Protobuf
  ringlane produce orders --header source=import --acks 1 < orders.txt")]
pub struct Produce {
    #[command(flatten)]
    topic: TopicName,
    /// Read these files instead of standard input, each as one record. Directories are read
    /// recursively.
    #[arg(long = "file", short, value_name = "PATH", num_args = 1..)]
    files: Vec<PathBuf>,
    /// Use each file's path as its record's key, so that `ringlane consume --output` can restore
    /// the files.
    #[arg(long, requires = "files")]
    key_is_path: bool,
    /// The key of every record.
    #[arg(long, short, value_name = "KEY", allow_hyphen_values = true)]
    #[arg(conflicts_with_all = ["key_is_path", "key_separator", "json"])]
    key: Option<String>,
    /// Write tombstones (records with a null value): one for --key, or otherwise one per input
    /// line, with the line as the key.
    #[arg(long, conflicts_with_all = ["files", "key_separator", "json"])]
    tombstone: bool,
    /// What separates the key from the value in a line. \t is a tab.
    #[arg(long, short = 'K', value_name = "TEXT", conflicts_with = "files", value_parser = separator)]
    key_separator: Option<String>,
    /// Each line is a record in JSON, as `ringlane consume --json` prints it: key, value, headers, timestamp.
    #[arg(long, conflicts_with_all = ["files", "key_separator"])]
    json: bool,
    /// The input is text: convert UTF-16, and remove byte order marks and the CR of CR LF. This is
    /// the default with --json or a schema, and with --key-separator for lines that look like text.
    #[arg(long, conflicts_with = "files")]
    text: bool,
    /// Treat the input as bytes: split it at LF, and keep every other byte unchanged.
    #[arg(long, conflicts_with_all = ["files", "text", "json"])]
    binary: bool,
    /// A header of each record. May be given more than once.
    #[arg(long = "header", short = 'H', value_name = "KEY=VALUE", value_parser = key_value)]
    headers: Vec<(String, String)>,
    /// The partition to write to [default: chosen by the key].
    #[arg(long, short)]
    partition: Option<i32>,
    /// How a key chooses its partition [default: as the keys of the topic's recent records, or
    /// murmur2 if you can read none].
    #[arg(long, value_name = "HASH", conflicts_with_all = ["partition", "keep_partition"])]
    partitioner: Option<PartitionerArg>,
    /// With --json, write each record to the partition in its `partition` field.
    #[arg(long, requires = "json", conflicts_with = "partition")]
    keep_partition: bool,
    /// When a record counts as written: `0` when it is sent, `1` when the leader has it, `all` when all in-sync replicas do.
    #[arg(long, value_name = "ACKS", default_value = "all")]
    acks: AcksArg,
    /// How batches are compressed.
    #[arg(long, short = 'z', value_name = "CODEC", default_value = "none")]
    compression: CodecArg,
    /// Print only errors on standard error.
    #[arg(long, short)]
    quiet: bool,
    #[command(flatten)]
    schemas: SchemaArgs,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Clone, Copy, ValueEnum)]
enum AcksArg {
    #[value(name = "0")]
    None,
    #[value(name = "1")]
    Leader,
    #[value(name = "all", alias = "-1")]
    All,
}

#[derive(Clone, Copy, ValueEnum)]
enum CodecArg {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl From<AcksArg> for Acks {
    fn from(acks: AcksArg) -> Self {
        match acks {
            AcksArg::None => Self::None,
            AcksArg::Leader => Self::Leader,
            AcksArg::All => Self::All,
        }
    }
}

impl From<CodecArg> for Codec {
    fn from(codec: CodecArg) -> Self {
        match codec {
            CodecArg::None => Self::None,
            CodecArg::Gzip => Self::Gzip,
            CodecArg::Snappy => Self::Snappy,
            CodecArg::Lz4 => Self::Lz4,
            CodecArg::Zstd => Self::Zstd,
        }
    }
}

/// Where a source of records puts them.
struct Sink<'a> {
    args: &'a Produce,
    producer: Producer,
    placement: Placement,
    encoders: Encoders,
    headers: Vec<Header<'a>>,
    progress: Progress,
    ledger: RefCell<Ledger>,
    /// The names of the files that were sent.
    names: RefCell<Vec<String>>,
    lines: RefCell<LineNumbers>,
    /// The longest record: its number from 0, and its bytes.
    longest: Cell<(u64, usize)>,
    interrupted: Cell<bool>,
    /// The topic, until its creation was told.
    missing: RefCell<Option<Missing>>,
}

impl Sink<'_> {
    /// Without a `key`, the record has that of the command line, if there is one.
    async fn put(&self, key: Option<&[u8]>, value: Option<&[u8]>) -> Result<(), Failure> {
        let key = key.or(self.args.key.as_deref().map(str::as_bytes));
        let record = ProducerRecord { key, value, headers: &self.headers, timestamp: None };
        self.put_record(&record, self.args.partition, [false; 2]).await
    }

    async fn put_record(
        &self,
        record: &ProducerRecord<'_>,
        partition: Option<i32>,
        is_decoded: [bool; 2],
    ) -> Result<(), Failure> {
        let Encoders { key, value } = &self.encoders;
        let key =
            encode(key.as_ref(), record.key, is_decoded[0]).map_err(|why| self.unfit(&why))?;
        let value =
            encode(value.as_ref(), record.value, is_decoded[1]).map_err(|why| self.unfit(&why))?;
        let record = ProducerRecord { key: key.as_deref(), value: value.as_deref(), ..*record };
        self.send(&record, partition).await
    }

    /// The failure of the next record, which does not fit its schema.
    fn unfit(&self, why: &str) -> Failure {
        let index = self.ledger.borrow().record_count();
        let name = self.names.borrow().get(index as usize).cloned();
        let line = self.lines.borrow().line_of(index);
        Failure::Failed(format!("{}: {why}", name.unwrap_or_else(|| format!("line {line}"))))
    }

    async fn send(
        &self,
        record: &ProducerRecord<'_>,
        partition: Option<i32>,
    ) -> Result<(), Failure> {
        let sent = async {
            let partition = self.placement.partition(record, partition).await?;
            self.producer.send(&self.args.topic, partition, record).await
        };
        let sent = sent.await;
        // A record for a partition that the new topic lacks has also created it.
        self.missing.borrow_mut().take_if(|missing| missing.tell_if_created());
        let sent = sent?;
        let headers = record.headers.iter().map(|h| h.key.len() + h.value.map_or(0, <[u8]>::len));
        let bytes = record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len);
        let len = bytes + headers.sum::<usize>();
        let mut ledger = self.ledger.borrow_mut();
        if len > self.longest.get().1 {
            self.longest.set((ledger.record_count(), len));
        }
        ledger.add(&sent);
        self.progress.add(bytes);
        // What goes wrong ends the command early.
        self.producer.failed().map_or(Ok(()), |error| Err(error.into()))
    }
}

impl Sink<'_> {
    /// Waits for all acknowledgements, but only briefly once the process is asked to end.
    async fn flush(&self, reactor: &Reactor) -> Result<(), Error> {
        let deadline = async {
            reactor.terminated().await;
            reactor.sleep(SIGNAL_GRACE).await;
        };
        if let Either::First(flushed) = race(self.producer.flush(), deadline).await {
            return flushed;
        }
        eprint_line("ringlane: interrupted before all records were acknowledged");
        let error = Error::NotDelivered { within: SIGNAL_GRACE, last: None };
        self.ledger.borrow_mut().abandon(&error);
        Err(error)
    }

    /// What to tell when not every record was written. `source` is how the reading of them ended.
    fn unwritten(&self, source: Result<(), Failure>) -> Failure {
        let mut ledger = self.ledger.borrow_mut();
        let sent = Sent {
            topic: &self.args.topic,
            names: &self.names.borrow(),
            lines: &self.lines.borrow(),
            count: ledger.record_count(),
            is_complete: source.is_ok() && !self.interrupted.get(),
            failed: ledger.failed(),
            longest: self.longest.get(),
        };
        let hint = self.missing.borrow().as_ref().map(Missing::hint);
        sent.failure(source.err()).and(&hint.unwrap_or_default())
    }
}

/// A separator, with the escapes that `ringlane consume --format` has.
fn separator(text: &str) -> Result<String, String> {
    if text.is_empty() {
        return Err(
            "the separator must not be empty; for records without keys, omit --key-separator"
                .into(),
        );
    }
    Ok(unescape(text))
}

impl Produce {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        let has_keys =
            self.key.is_some() || self.tombstone || self.key_separator.is_some() || self.json;
        if self.schemas.has_key_schema() && !has_keys {
            return Err(Failure::Usage(
                "--key-schema needs --key, --key-separator or --json".into(),
            ));
        }
        let connect = self.connect.clone();
        // A topic is made by writing to it, where the broker allows that (auto.create.topics.enable).
        connect.run_with(
            |config| config.allow_auto_topic_creation = true,
            move |client| produce(client, self.clone()),
        )
    }

    fn producer_config(&self) -> ProducerConfig {
        ProducerConfig {
            acks: self.acks.into(),
            codec: self.compression.into(),
            batch_bytes: 256 << 10,
            delivery_timeout: self.connect.timeout(),
            ..Default::default()
        }
    }
}

async fn produce(client: Client, args: Produce) -> Result<(), Failure> {
    let reactor = client.reactor().clone();
    let headers = args.headers.iter();
    let headers = headers.map(|(k, v)| Header { key: k.as_bytes(), value: Some(v.as_bytes()) });
    let encoders = args.schemas.load(&reactor, &args.connect, &args.topic).await?;
    let has_input = !args.tombstone || args.key.is_none();
    let is_typed = has_input && args.files.is_empty() && io::stdin().is_terminal();
    if is_typed && !args.quiet {
        eprint_line("each line that you type becomes a record; press Ctrl-D to finish");
    }
    let missing = if args.quiet { None } else { Missing::find(&client, &args.topic).await };
    let sink = Sink {
        args: &args,
        producer: Producer::new(&client, args.producer_config()),
        placement: Placement::new(
            &client,
            &args.topic,
            args.partitioner,
            (args.tombstone, !args.quiet),
        ),
        encoders,
        headers: headers.collect(),
        progress: Progress::new(&reactor, "sent", is_typed),
        ledger: RefCell::default(),
        names: RefCell::default(),
        lines: RefCell::default(),
        longest: Cell::default(),
        interrupted: Cell::new(false),
        missing: RefCell::new(missing),
    };
    let source = async {
        if !has_input {
            sink.put(None, None).await
        } else if args.files.is_empty() {
            let form = match &args.key_separator {
                _ if args.tombstone => Form::Key,
                _ if args.json => Form::Json,
                Some(separator) => Form::KeyAndValue(separator.as_bytes()),
                None => Form::Value,
            };
            lines::produce(&reactor, &sink, form).await
        } else {
            files::produce(&reactor, &sink, &args.files, args.key_is_path).await
        }
    };
    let outcome = match race(source, reactor.terminated()).await {
        Either::First(outcome) => outcome,
        Either::Second(()) => {
            sink.interrupted.set(true);
            Ok(())
        }
    };
    // What was taken before something went wrong is still written.
    let flushed = sink.flush(&reactor).await;
    if outcome.is_err() || flushed.is_err() {
        return Err(sink.unwritten(outcome));
    }
    if !args.quiet {
        // Without acknowledgements a refusal is not heard of.
        let (verb, doubt) = match args.acks {
            AcksArg::None => ("sent", "; with --acks 0, the brokers do not acknowledge them"),
            AcksArg::Leader | AcksArg::All => ("produced", ""),
        };
        let start = if sink.interrupted.get() { "interrupted: " } else { "" };
        sink.progress.end(&format!("{start}{verb}"), &format!("to {}{doubt}", args.topic));
    }
    Ok(())
}
