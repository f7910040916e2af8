//! `ssl.principal.mapping.rules`: from a certificate's distinguished name to a user (KIP-371).

use regex::{Captures, Regex};

/// Rules in the order in which they are tried.
pub(crate) struct PrincipalRules(Vec<Rule>);

enum Rule {
    Default,
    Replace { whole: Regex, pattern: Regex, replacement: Vec<Piece>, case: Option<char> },
}

enum Piece {
    Literal(char),
    Group(usize),
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum RuleError {
    #[error("each rule must be DEFAULT or RULE:pattern/replacement/ with an optional L or U")]
    Syntax,
    #[error("the pattern {0} is invalid or unsupported ({1})")]
    Pattern(String, String),
    #[error("the replacement {0} has a $ that names no group; write \\$ for a dollar sign")]
    Replacement(String),
}

impl PrincipalRules {
    pub(crate) fn parse(mut text: &str) -> Result<Self, RuleError> {
        let mut rules = Vec::new();
        loop {
            text = text.trim_start_matches(|c: char| c == ',' || c.is_whitespace());
            if text.is_empty() {
                return Ok(Self(rules));
            }
            rules.push(Rule::take(&mut text)?);
            if text.trim_start().starts_with(|c| c != ',') {
                return Err(RuleError::Syntax);
            }
        }
    }

    /// Returns the result of the first rule that matches.
    pub(crate) fn apply(&self, name: &str) -> Option<String> {
        self.0.iter().find_map(|rule| rule.apply(name))
    }
}

impl Rule {
    fn take(text: &mut &str) -> Result<Self, RuleError> {
        if let Some(rest) = text.strip_prefix("DEFAULT") {
            *text = rest;
            return Ok(Self::Default);
        }
        let body = text.strip_prefix("RULE:").ok_or(RuleError::Syntax)?;
        let (source, rest) = split_at_slash(body)?;
        let (replacement, rest) = split_at_slash(rest)?;
        let case = rest.chars().next().filter(|c| matches!(c, 'L' | 'U'));
        *text = &rest[usize::from(case.is_some())..];
        let compile = |pattern: &str| {
            Regex::new(pattern).map_err(|error| {
                let cause = error.to_string().lines().last().unwrap_or_default().to_owned();
                RuleError::Pattern(source.to_owned(), cause)
            })
        };
        let pattern = compile(&from_java(source))?;
        let whole = compile(&format!(r"\A(?:{pattern})\z"))?;
        let replacement = parse_replacement(replacement, &pattern)
            .ok_or_else(|| RuleError::Replacement(replacement.to_owned()))?;
        Ok(Self::Replace { whole, pattern, replacement, case })
    }

    fn apply(&self, name: &str) -> Option<String> {
        let Self::Replace { whole, pattern, replacement, case } = self else {
            return Some(name.to_owned());
        };
        let user = whole.is_match(name).then(|| replace_all(pattern, name, replacement))?;
        Some(match case {
            Some('L') => user.to_lowercase(),
            Some(_) => user.to_uppercase(),
            None => user,
        })
    }
}

/// Splits at the first slash that is not escaped.
fn split_at_slash(text: &str) -> Result<(&str, &str), RuleError> {
    let mut is_escaped = false;
    let is_end = |c: char| {
        let is_end = c == '/' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        is_end
    };
    text.split_once(is_end).ok_or(RuleError::Syntax)
}

/// Translates the escapes that Java reads differently. Its `\w`, `\d` and `\s` are ASCII only.
fn from_java(mut pattern: &str) -> String {
    let mut translated = String::new();
    while let Some((before, after)) = pattern.split_once('\\') {
        translated.push_str(before);
        let escape;
        (escape, pattern) = after.split_at(after.chars().next().map_or(0, char::len_utf8));
        match escape {
            "w" => translated.push_str("[[:word:]]"),
            "W" => translated.push_str("[[:^word:]]"),
            "d" => translated.push_str("[0-9]"),
            "D" => translated.push_str("[^0-9]"),
            "s" => translated.push_str("[[:space:]]"),
            "S" => translated.push_str("[[:^space:]]"),
            "<" | ">" => translated.push_str(escape),
            "Q" => {
                let quoted;
                (quoted, pattern) = pattern.split_once(r"\E").unwrap_or((pattern, ""));
                translated.push_str(&regex::escape(quoted));
            }
            _ => translated.extend(["\\", escape]),
        }
    }
    translated + pattern
}

/// As in Kafka, a reference takes as many digits as name a group, and is literal if none do.
fn parse_replacement(text: &str, pattern: &Regex) -> Option<Vec<Piece>> {
    let (mut pieces, mut characters) = (Vec::new(), text.chars().peekable());
    while let Some(character) = characters.next() {
        pieces.push(match character {
            '\\' => Piece::Literal(characters.next()?),
            '$' if characters.next_if_eq(&'{').is_some() => {
                let name: String = characters.by_ref().take_while(|c| *c != '}').collect();
                Piece::Group(pattern.capture_names().position(|group| group == Some(&name))?)
            }
            '$' => {
                characters.peek().filter(|c| c.is_ascii_digit())?;
                let mut group = None;
                while let Some(digit) = characters.peek().and_then(|c| c.to_digit(10))
                    && let longer = group.unwrap_or(0) * 10 + digit as usize
                    && longer < pattern.captures_len()
                {
                    group = Some(longer);
                    characters.next();
                }
                group.map_or(Piece::Literal('$'), Piece::Group)
            }
            _ => Piece::Literal(character),
        });
    }
    Some(pieces)
}

/// Java's `replaceAll`. Unlike the `regex` crate it also replaces an empty match after a match.
fn replace_all(pattern: &Regex, name: &str, replacement: &[Piece]) -> String {
    let (mut user, mut copied, mut from) = (String::new(), 0, 0);
    while from <= name.len()
        && let Some(groups) = pattern.captures_at(name, from)
    {
        let found = groups.get(0).expect("group 0 is the match");
        user.push_str(&name[copied..found.start()]);
        expand(&groups, replacement, &mut user);
        (copied, from) = (found.end(), found.end());
        if found.is_empty() {
            from += name[from..].chars().next().map_or(1, char::len_utf8);
        }
    }
    user + &name[copied..]
}

fn expand(groups: &Captures<'_>, replacement: &[Piece], user: &mut String) {
    for piece in replacement {
        match piece {
            Piece::Literal(character) => user.push(*character),
            Piece::Group(group) => user.extend(groups.get(*group).map(|found| found.as_str())),
        }
    }
}

#[cfg(test)]
mod tests {
    use ringlane_reactor::Rng;

    use super::*;

    #[test]
    fn the_first_rule_that_matches_the_whole_name_decides() {
        let name = "CN=Billing,OU=a/b,O=Shop";
        for (rules, user) in [
            ("DEFAULT", Some(name)),
            ("RULE:^CN=(.*?),.*$/$1/L,DEFAULT", Some("billing")),
            (
                "RULE:CN=Billing/x/ ,\n RULE:^CN=(\\w+),OU=a\\/b,O=(.*)/$2_$1/U",
                Some("SHOP_BILLING"),
            ),
            ("RULE:^CN=(?<user>[\\w.]+)\\,.*/${user}\\$$12$7/", Some("Billing$Billing2$7")),
            ("RULE:.*/x/", Some("xx")),
            ("RULE:^\\QCN=B.lling\\E.*/x/", None),
        ] {
            let mapped = PrincipalRules::parse(rules).unwrap().apply(name);
            assert_eq!(mapped.as_deref(), user, "{rules}");
        }
        assert_eq!(PrincipalRules::parse(r"RULE:CN=(\w+)/$1/").unwrap().apply("CN=é"), None);
    }

    #[test]
    fn malformed_rules_are_errors() {
        for rules in ["default", "DEFAULT/L", "RULE:a/b", "RULE:a/b/X", "RULE:(/b/", "RULE:a/$/"] {
            assert!(PrincipalRules::parse(rules).is_err(), "{rules}");
        }
    }

    #[test]
    fn random_rules_cause_no_panic() {
        let words = [r"\", "$", "1", "{", "}", "(.*)", "é", "?", ",", "Q", "w", "/", "|", "L", ""];
        let mut rng = Rng::new(1);
        let mut text = || -> String {
            (0..rng.below(4)).map(|_| words[rng.below(words.len() as u64) as usize]).collect()
        };
        for _ in 0..2000 {
            if let Ok(rules) = PrincipalRules::parse(&format!("RULE:{}/{}/", text(), text())) {
                rules.apply(&text());
            }
        }
    }
}
