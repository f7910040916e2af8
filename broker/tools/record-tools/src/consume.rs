//! `ringlane consume`: records become lines, JSON or files.

mod decode;
mod files;
pub(super) mod format;
mod json_text;
mod lines;
mod pipe;
mod source;
mod transactions;
mod written;

use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use decode::{Decoded, Decoder, Logical, Parts};
use format::Format;
use ringlane_client::{Client, Fetched, Isolation, Position};
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::position::{self, IsolationLevel, Place};
use ringlane_command::progress::Progress;
use ringlane_command::registry::RegistryUrl;
use ringlane_command::selection::Topics;
use ringlane_command::topic_name::TopicName;
use ringlane_reactor::{Either, race};
use source::Source;
use written::Output;

/// Soon enough for somebody who waits for the records of a new partition.
const METADATA_MAX_AGE: Duration = Duration::from_secs(5);

/// Read records from topics.
#[derive(Args, Clone)]
#[command(after_help = "Placeholders of --format:
  %k key   %v value   %h headers   %t topic   %p partition   %o offset   %T timestamp in ms   %% a percent sign
  {hex} or {base64} after %k, %v or %h encodes the bytes, as in %v{hex}
  \\n newline   \\t tab   \\r carriage return   \\0 zero byte   \\\\ backslash

Examples:
  ringlane consume greetings                                  from the first record on, until Ctrl-C
  ringlane consume greetings --until-end                      exit at the current end
  ringlane consume orders --from latest --format '%k\\t%v\\n'
  ringlane consume orders --from -5 --until-end               the last five of each partition
  ringlane consume orders --from 2026-05-01T00:00:00Z --max-messages 10 --json
  ringlane consume orders --from -1h --to -30m                half an hour of the past
  ringlane consume orders --partition 3 --from 1200           from offset 1200 of partition 3
  ringlane consume --regex 'orders-.*' --format '%t %v\\n'     several topics
  ringlane consume orders --group billing                     resume from the group's offsets
  ringlane consume orders --isolation-level read_uncommitted  also open and aborted transactions
  ringlane consume orders --decode                            Avro and Protobuf as JSON
  ringlane consume tree --until-end --output copy/            each record's value becomes a file")]
pub struct Consume {
    #[command(flatten)]
    topic: TopicName,
    /// More topics to read.
    #[arg(value_name = "TOPIC")]
    more: Vec<String>,
    /// Treat each TOPIC as a regular expression that must match the whole name. Topics are matched
    /// once, at startup.
    #[arg(long)]
    regex: bool,
    /// Where to start: `earliest`, `latest`, an offset, `-5` for the last five records of each
    /// partition, `-15m` for 15 minutes ago (s, m, h or d), a time (RFC 3339), or `@` and
    /// milliseconds since 1970. With --group, this applies only to partitions without a committed
    /// offset.
    #[arg(
        long,
        value_name = "POSITION",
        default_value = "earliest",
        value_parser = position::parse,
        allow_hyphen_values = true
    )]
    from: Place,
    /// Stop before this position, in the same format as --from. A partition that has not reached
    /// the position is read to its current end.
    #[arg(long, value_name = "POSITION", value_parser = position::parse)]
    #[arg(allow_hyphen_values = true, conflicts_with_all = ["group", "until_end"])]
    to: Option<Place>,
    /// Start at the earliest offset. This is the default.
    #[arg(long, hide = true, conflicts_with = "from")]
    from_beginning: bool,
    /// Read this partition only. May be given more than once.
    #[arg(long = "partition", short, value_name = "PARTITION", conflicts_with = "group")]
    partitions: Vec<i32>,
    /// Read as a member of this group: share the partitions with its other members, and commit what was read.
    #[arg(long, short)]
    group: Option<String>,
    /// With --group, fill a pipe instead of waiting until its reader has taken each line. This is
    /// much faster, but commits what a reader such as `head` takes and does not use.
    #[arg(long, requires = "group", conflicts_with = "output")]
    fill_pipe: bool,
    /// Whether to read records of open and aborted transactions.
    #[arg(long, value_name = "LEVEL", default_value = "read_committed", ignore_case = true)]
    isolation_level: IsolationLevel,
    /// Exit after this many records.
    #[arg(long, short = 'n', value_name = "COUNT")]
    max_messages: Option<u64>,
    /// Exit at the current end of the topic. With `read_committed`, wait up to --timeout for the
    /// transactions that are open now, and fail if one has not ended by then.
    #[arg(long, short = 'e')]
    until_end: bool,
    /// How each record is printed.
    #[arg(long, short, value_name = "TEMPLATE", default_value = "%v\\n", value_parser = format::parse)]
    format: Format,
    /// Print each record as a line of JSON. A key or value that is not UTF-8 is printed in base64,
    /// as key_base64 or value_base64.
    #[arg(long, conflicts_with = "format")]
    json: bool,
    /// Write each record's value to a file under this directory. The file's path is the record's
    /// key, or TOPIC-PARTITION-OFFSET if it has no key.
    #[arg(long, value_name = "DIRECTORY", conflicts_with_all = ["format", "json"])]
    output: Option<PathBuf>,
    /// Decode keys and values that use a registered schema, and print them as JSON. --decode=key
    /// and --decode=value decode only that part.
    #[arg(
        long,
        value_name = "PART",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "both",
        conflicts_with = "output"
    )]
    decode: Option<Parts>,
    /// Which Avro logical types --decode prints in readable form instead of as their underlying
    /// type. The default is `all`, or `none` with --json.
    #[arg(long, value_name = "WHICH", requires = "decode")]
    logical_types: Option<Logical>,
    /// Print only errors on standard error.
    #[arg(long, short)]
    quiet: bool,
    #[command(flatten)]
    registry: RegistryUrl,
    #[command(flatten)]
    connect: Connect,
}

impl Consume {
    /// Runs the command.
    pub fn run(mut self) -> Result<(), Failure> {
        if self.from_beginning {
            self.from = Place::At(Position::Earliest);
        }
        let connect = self.connect.clone();
        connect.run_with(
            |config| config.metadata_max_age = METADATA_MAX_AGE,
            move |client| consume(client, self.clone()),
        )
    }

    fn isolation(&self) -> Isolation {
        self.isolation_level.into()
    }
}

async fn consume(client: Client, mut args: Consume) -> Result<(), Failure> {
    (args.from, args.to) = (args.from.fixed(&client), args.to.map(|to| to.fixed(&client)));
    let reactor = client.reactor().clone();
    // On a terminal the records themselves show how far it is.
    let is_hidden = args.output.is_none() && io::stdout().is_terminal();
    let progress = Progress::new(&reactor, "consumed", is_hidden);
    let mut output = Output::open(&client, &args).await?;
    let mut decoder = match args.decode {
        Some(parts) => {
            let client = args.registry.client(&reactor, &args.connect).await?;
            // Scripts that read --json rely on Avro's own JSON encoding.
            let default = if args.json { Logical::None } else { Logical::All };
            Some(Decoder::new(&reactor, client, parts, args.logical_types.unwrap_or(default)))
        }
        None => None,
    };
    let names = [&[args.topic.to_string()], &args.more[..]].concat();
    let topics = Topics { names, regex: args.regex }.resolve(&client).await?;
    for (option, place) in [("--from", Some(args.from)), ("--to", args.to)] {
        if let Some(place) = place {
            place.check(option, &client, &topics).await?;
        }
    }
    let mut source = Source::open(&client, &topics, &args).await?;
    let mut hints_at_decode = is_hidden && args.decode.is_none() && !args.quiet;
    let mut outcome = Ok(());
    while outcome.is_ok() && args.max_messages.is_none_or(|max| progress.records() < max) {
        let next = match race(source.next(), race(reactor.terminated(), output.abandoned())).await {
            Either::First(next) => next,
            Either::Second(Either::First(())) => break,
            Either::Second(Either::Second(failure)) => Err(failure),
        };
        match next {
            Ok(Some(fetched)) => {
                let to = (&mut output, decoder.as_mut());
                outcome = use_piece(&args, &fetched, &progress, &mut source, to).await;
                hints_at_decode = hints_at_decode && !decode::hint_at_option(&fetched);
            }
            Ok(None) => break,
            Err(failure) => outcome = Err(failure),
        }
    }
    decoder.iter().for_each(Decoder::finish);
    if outcome.is_ok() {
        outcome = output.sync().await;
    }
    // It leaves its group also when nobody reads the output any more: others go on then.
    let closed = source.close().await;
    match (outcome, closed) {
        (Err(failure), Ok(())) => Err(failure.and(&how_far(&args, progress.records()))),
        (outcome, closed) => outcome.and(closed),
    }?;
    if !args.quiet {
        progress.end("consumed", &format!("from {}", topics.join(", ")));
    }
    Ok(())
}

/// What stands behind the reason of an early end.
fn how_far(args: &Consume, records: u64) -> String {
    match &args.group {
        Some(group) => format!("records written: {records}; the group {group} resumes after them"),
        None if records == 0 => String::new(),
        None => format!("records written: {records}"),
    }
}

/// Writes the records of a piece, no more than are wanted. Only what was written counts as used.
async fn use_piece(
    args: &Consume,
    fetched: &Fetched,
    progress: &Progress,
    source: &mut Source,
    (output, mut decoder): (&mut Output, Option<&mut Decoder>),
) -> Result<(), Failure> {
    let left = args.max_messages.map_or(u64::MAX, |max| max - progress.records());
    // The offset and the length of each.
    let mut taken: Vec<(i64, usize)> = Vec::new();
    let mut outcome = match &mut decoder {
        Some(decoder) => decoder.prepare(fetched).await,
        None => Ok(()),
    };
    let start = source.start_of(fetched).unwrap_or(0);
    let end = source.end_of(fetched).unwrap_or(i64::MAX);
    let read = fetched.for_each_while(|record| {
        if outcome.is_err() || taken.len() as u64 == left || record.offset.0 >= end {
            return false;
        }
        if record.offset.0 < start {
            return true;
        }
        let decoded =
            decoder.as_mut().map_or_else(Decoded::default, |it| it.decode(fetched, record));
        outcome = output.add(fetched, record, &decoded);
        if outcome.is_ok() {
            let len = record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len);
            taken.push((record.offset.0, len));
        }
        outcome.is_ok()
    });
    let is_whole = read.is_ok() && outcome.is_ok() && (taken.len() as u64) < left;
    let written = output.flush(args.group.is_some()).await;
    for &(_, len) in &taken[..written.records] {
        progress.add(len);
    }
    if !is_whole || written.records < taken.len() {
        let last = written.records.checked_sub(1).map(|last| taken[last].0);
        source.used_before(last.map_or(fetched.from_offset(), |last| last + 1));
    }
    written.outcome.and(read.map_err(Failure::from)).and(outcome)
}
