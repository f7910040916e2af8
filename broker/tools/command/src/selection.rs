//! The topics, partitions and brokers that a command's arguments select.

use clap::Args;
use regex::RegexSet;
use ringlane_client::{Client, NodeId, route};

use crate::failure::Failure;
use crate::output::eprint_line;

// Topics by name or by pattern.
#[derive(Args, Clone)]
#[expect(missing_docs, reason = "clap would print it as the description of each command")]
pub struct Topics {
    /// The topics.
    #[arg(required = true, value_name = "TOPIC")]
    pub names: Vec<String>,
    /// Take each TOPIC as a regular expression for whole names. Internal topics never match.
    #[arg(long)]
    pub regex: bool,
}

impl Topics {
    /// Returns at least one name, each once. Topics that are named literally may not exist.
    pub async fn resolve(&self, client: &Client) -> Result<Vec<String>, Failure> {
        if !self.regex {
            let first = |(at, name): (usize, &String)| {
                (!self.names[..at].contains(name)).then(|| name.clone())
            };
            return Ok(self.names.iter().enumerate().filter_map(first).collect());
        }
        let patterns = whole_names(&self.names)?;
        let all = client.all_topics().await?;
        let matching = all.iter().filter(|it| !it.is_internal && patterns.is_match(&it.name));
        let names: Vec<String> = matching.map(|topic| topic.name.to_string()).collect();
        if names.is_empty() {
            let patterns = self.names.join(" or ");
            let advice = "a pattern must match the whole name, as 'orders.*' does";
            return Err(format!("no topic matches {patterns}; {advice}").into());
        }
        Ok(names)
    }

    /// Like [`Self::resolve`], but no pattern selects the schema registry's topic.
    pub async fn resolve_for_change(&self, client: &Client) -> Result<Vec<String>, Failure> {
        let (mut names, schemas) = (self.resolve(client).await?, ringlane_registry::TOPIC);
        let is_named = self.names.iter().any(|name| name == schemas);
        if !is_named && names.iter().any(|name| name == schemas) {
            eprint_line(format!(
                "skipping {schemas}, the schema registry's topic; name it to include it"
            ));
            names.retain(|name| name != schemas);
        }
        if names.is_empty() {
            return Err(format!("no other topic matches {}", self.names.join(" or ")).into());
        }
        Ok(names)
    }
}

/// Compiles patterns that must match a name from its start to its end.
pub fn whole_names(patterns: &[String]) -> Result<RegexSet, Failure> {
    // Checked alone first: an unbalanced parenthesis would escape the anchors.
    RegexSet::new(patterns)
        .and_then(|_| RegexSet::new(patterns.iter().map(|pattern| format!("^(?:{pattern})$"))))
        .map_err(|error| {
            // The lines before the last one draw the pattern.
            let cause = error.to_string().lines().last().unwrap_or_default().replace("error: ", "");
            Failure::Usage(format!("regex parse error in {}: {cause}", patterns.join(" or ")))
        })
}

/// Returns the `wanted` partitions if they exist, or all if none is wanted.
pub async fn partitions(client: &Client, topic: &str, wanted: &[i32]) -> Result<Vec<i32>, Failure> {
    let all = 0..client.topic(topic).await?.partitions.len() as i32;
    if let Some(index) = wanted.iter().find(|index| !all.contains(index)) {
        return Err(format!("{topic} has no partition {index}, only 0 to {}", all.end - 1).into());
    }
    Ok(all.filter(|index| wanted.is_empty() || wanted.contains(index)).collect())
}

/// Returns the `wanted` broker if it is live, or all live brokers. There is at least one.
pub async fn brokers(client: &Client, wanted: Option<NodeId>) -> Result<Vec<NodeId>, Failure> {
    let mut live = route::live_brokers(client).await?;
    live.retain(|id| wanted.is_none_or(|wanted| wanted == *id));
    if live.is_empty() {
        let id = wanted.map(|id| format!(" {id}")).unwrap_or_default();
        return Err(format!("there is no live broker{id}; see `ringlane cluster status`").into());
    }
    Ok(live)
}
