//! The topic of a command: its first argument, or `--topic` as Kafka's console tools have it.

use std::fmt;
use std::ops::Deref;

use clap::Args;

/// See the file's head.
#[derive(Args, Clone)]
pub struct TopicName {
    /// The topic.
    #[arg(value_name = "TOPIC", required = true)]
    topic: Option<String>,
    #[arg(
        id = "topic_option",
        long = "topic",
        value_name = "TOPIC",
        hide = true,
        conflicts_with = "topic"
    )]
    option: Option<String>,
}

impl Deref for TopicName {
    type Target = str;

    fn deref(&self) -> &str {
        let name = self.topic.as_ref().or(self.option.as_ref());
        name.expect("the command line is refused without a topic")
    }
}

impl fmt::Display for TopicName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self)
    }
}
