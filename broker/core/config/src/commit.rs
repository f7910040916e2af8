//! `ringlane.commit`: which replicas must have a record before it is committed, and where the
//! setting is refused.

use ringlane_controller::ClusterImage;

use super::topic::TopicConfig;
use super::value::{Type, Value};

/// `ringlane.commit`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CommitMode {
    /// Every replica of the ISR, as in Kafka.
    Isr,
    /// `min.insync.replicas` replicas, and a majority of the assigned ones.
    Quorum,
}

impl Value for CommitMode {
    const TYPE: Type = Type::String;

    fn parse(text: &str) -> Result<Self, String> {
        match text {
            "isr" => Ok(Self::Isr),
            "quorum" => Ok(Self::Quorum),
            _ => Err("must be isr or quorum".into()),
        }
    }

    fn show(&self) -> String {
        match self {
            Self::Isr => "isr".into(),
            Self::Quorum => "quorum".into(),
        }
    }
}

impl CommitMode {
    /// Checks that the mode can be used with that value of `ringlane.durable`, at that level.
    ///
    /// # Errors
    /// A sentence with the remedy.
    pub(super) fn check(self, is_durable: bool) -> Result<(), String> {
        if self == Self::Quorum && !is_durable {
            Err("ringlane.commit=quorum needs ringlane.durable=true, because elections rely on \
                 replicas to keep what they have acknowledged; with ringlane.durable=false, set \
                 ringlane.commit=isr, too"
                .into())
        } else {
            Ok(())
        }
    }
}

/// Checks that `ringlane.durable=false` can become the default: no topic that has chosen quorum
/// commit may inherit it.
///
/// # Errors
/// A sentence with the remedy.
pub fn check_page_cache_default(image: &ClusterImage) -> Result<(), String> {
    let mut affected = image.topics().filter(|topic| {
        topic.configs.contains_key("ringlane.commit")
            && !topic.configs.contains_key("ringlane.durable")
            && image.commits_by_quorum(topic)
    });
    affected.next().map_or(Ok(()), |topic| {
        Err(format!(
            "the topic {} has ringlane.commit=quorum, which needs ringlane.durable=true; set \
             ringlane.durable=true on the topic first",
            topic.name
        ))
    })
}

/// Checks the settings that result from a change of the keys `changed`. Other changes are not
/// refused for a conflict that a later default has brought about.
///
/// # Errors
/// A sentence with the remedy.
pub fn check_commit<'a>(
    after: &TopicConfig,
    mut changed: impl Iterator<Item = &'a str>,
) -> Result<(), String> {
    if changed.any(|key| ["ringlane.commit", "ringlane.durable"].contains(&key)) {
        after.commit.check(after.durable)
    } else {
        Ok(())
    }
}
