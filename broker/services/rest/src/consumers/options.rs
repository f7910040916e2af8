//! The settings of a new consumer instance.

use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_client::{Isolation, OffsetReset};
use serde_json::Value;

use crate::error::{self, Error, Result};
use crate::media::Format;
use crate::{json, read};

pub(super) struct Options {
    pub(super) name: Option<String>,
    pub(super) format: Format,
    pub(super) reset: OffsetReset,
    pub(super) isolation: Isolation,
    pub(super) commits_automatically: bool,
    /// Whether a caller that gives up its partitions has processed the last poll, as Kafka's
    /// consumer assumes. It may as well clean up after a crash, so it has to ask for that.
    pub(super) commits_last_poll: bool,
    /// A poll waits for more than this many bytes.
    pub(super) min_bytes: usize,
    /// The longest that a poll waits.
    pub(super) timeout: Option<Duration>,
}

impl Options {
    /// Libraries send other settings for other proxies, so unknown ones are no error.
    pub(super) fn parse(body: &[u8]) -> Result<Self> {
        let is_empty = ringlane_properties::without_mark(body).trim_ascii().is_empty();
        let all: BTreeMap<String, Value> =
            if is_empty { BTreeMap::new() } else { json::parse(body)? };
        let text = |key: &str| match all.get(key)? {
            Value::Null => None,
            Value::String(text) => Some(text.clone()),
            other => Some(other.to_string()),
        };
        fn choose<T>(
            key: &str,
            text: Option<String>,
            allowed: &str,
            parse: impl Fn(&str) -> Option<T>,
        ) -> Result<Option<T>> {
            let invalid = || {
                Error::new(
                    error::CONSUMER_CONFIG,
                    format!("Invalid consumer configuration: {key} must be {allowed}."),
                )
            };
            text.map(|text| parse(&text.to_ascii_lowercase()).ok_or_else(invalid)).transpose()
        }
        let number = |key, least: i64| {
            choose(key, text(key), &format!("at least {least}"), |text| {
                text.parse().ok().filter(|n| *n >= least)
            })
        };
        let reset = choose(
            "auto.offset.reset",
            text("auto.offset.reset"),
            "earliest, latest or none",
            |name| match name {
                "earliest" | "smallest" => Some(OffsetReset::Earliest),
                "latest" | "largest" => Some(OffsetReset::Latest),
                "none" => Some(OffsetReset::Fail),
                _ => None,
            },
        );
        let commits = text("auto.commit.enable").or_else(|| text("enable.auto.commit"));
        let commits =
            choose("auto.commit.enable", commits, "true or false", |text| text.parse().ok());
        let format = choose(
            "format",
            text("format"),
            "binary, json, string, avro, jsonschema or protobuf",
            Format::parse,
        );
        let isolation = choose(
            "isolation.level",
            text("isolation.level"),
            "read_committed or read_uncommitted",
            read::isolation,
        );
        Ok(Self {
            name: text("id").or_else(|| text("name")),
            format: format?.unwrap_or(Format::Binary),
            reset: reset?.unwrap_or(OffsetReset::Latest),
            isolation: isolation?.unwrap_or(Isolation::ReadCommitted),
            commits_automatically: commits.clone()?.unwrap_or(true),
            commits_last_poll: commits?.unwrap_or(false),
            min_bytes: number("fetch.min.bytes", -1)?.map_or(0, |bytes: i64| bytes.max(0) as usize),
            timeout: number("consumer.request.timeout.ms", 0)?
                .map(|ms| Duration::from_millis(ms as u64)),
        })
    }
}
