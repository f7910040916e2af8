//! JAAS configurations: the value of `sasl.jaas.config`, and files with named sections.
//! Errors give a line number but never quote the text, which holds passwords.
//!
//! ```text
//! file   = { name "{" { module } "}" ";" }
//! module = class flag { key "=" value } ";"
//! ```

use std::collections::BTreeMap;

use crate::error::SyntaxError;
use crate::mechanism::Mechanism;

const FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];

/// One login module with its options.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Module {
    class: String,
    options: BTreeMap<String, String>,
}

impl Module {
    /// Returns the Java class.
    pub fn class(&self) -> &str {
        &self.class
    }

    /// Returns whether this is the standard module of `mechanism`.
    pub fn is_for(&self, mechanism: Mechanism) -> bool {
        // Shaded jars put a prefix before the package.
        self.class.ends_with(mechanism.login_module())
    }

    /// Returns an option, unless it is missing or empty.
    pub fn option(&self, key: &str) -> Option<&str> {
        self.options.get(key).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Returns whether an option is `true`.
    pub fn is_enabled(&self, key: &str) -> bool {
        self.option(key).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Returns the options whose keys start with `prefix`, without that prefix.
    pub fn options<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
        let options = self.options.iter();
        options.filter_map(move |(key, value)| Some((key.strip_prefix(prefix)?, value.as_str())))
    }

    /// Sets an option.
    #[must_use]
    pub fn with_option(mut self, key: &str, value: &str) -> Self {
        self.options.insert(key.to_owned(), value.to_owned());
        self
    }

    /// Returns the module as a value for `sasl.jaas.config`, passwords included.
    pub fn to_config(&self) -> String {
        let options = self.options("").map(|(key, value)| [quote(key), quote(value)].join("="));
        format!("{} required {};", quote(&self.class), options.collect::<Vec<_>>().join(" "))
    }
}

fn quote(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"))
}

/// Parses a value of `sasl.jaas.config` into its modules.
///
/// # Errors
/// If the syntax is invalid, or there is no module.
pub fn parse_config(text: &str) -> Result<Vec<Module>, SyntaxError> {
    let mut parser = Parser::new(text);
    let mut modules = vec![parser.module()?];
    while !parser.rest.is_empty() {
        modules.push(parser.module()?);
    }
    Ok(modules)
}

/// Parses a JAAS file into the modules of each section.
///
/// # Errors
/// If the syntax is invalid, or two sections have the same name.
pub fn parse_file(text: &str) -> Result<BTreeMap<String, Vec<Module>>, SyntaxError> {
    let mut parser = Parser::new(text);
    let mut sections = BTreeMap::new();
    while !parser.rest.is_empty() {
        let name = parser.word("a section name such as KafkaServer")?;
        if sections.contains_key(&name) {
            return Err(parser.error("a section name that is not used yet"));
        }
        parser.require('{', "'{' after the section name")?;
        let mut modules = Vec::new();
        while !parser.accept('}') {
            modules.push(parser.module()?);
        }
        parser.accept(';');
        sections.insert(name, modules);
    }
    Ok(sections)
}

/// Between tokens, `rest` starts with neither white space nor a complete comment.
struct Parser<'a> {
    text: &'a str,
    rest: &'a str,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str) -> Self {
        Self { text, rest: skip_blank(text) }
    }

    fn module(&mut self) -> Result<Module, SyntaxError> {
        const FLAG: &str = "'required' after the login module";
        let class = self.word("the class of a login module")?;
        if !FLAGS.contains(&self.word(FLAG)?.to_ascii_lowercase().as_str()) {
            return Err(self.error(FLAG));
        }
        let mut options = BTreeMap::new();
        while !self.accept(';') {
            let key = self.word("an option, or ';' after the last one")?;
            self.require('=', "'=' after the name of an option")?;
            options.insert(key, self.word("the value of an option")?);
        }
        while self.accept(';') {}
        Ok(Module { class, options })
    }

    fn accept(&mut self, symbol: char) -> bool {
        let Some(rest) = self.rest.strip_prefix(symbol) else { return false };
        self.rest = skip_blank(rest);
        true
    }

    fn require(&mut self, symbol: char, expected: &str) -> Result<(), SyntaxError> {
        if self.accept(symbol) { Ok(()) } else { Err(self.error(expected)) }
    }

    /// Reads a bare word or a quoted string.
    fn word(&mut self, expected: &str) -> Result<String, SyntaxError> {
        let (word, rest) = if self.rest.starts_with(['"', '\'']) {
            unquote(self.rest).ok_or_else(|| self.error("a closing quote"))?
        } else {
            let end = self.rest.find(|c: char| c.is_whitespace() || "=;{}\"'/".contains(c));
            let (word, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
            if word.is_empty() {
                return Err(self.error(expected));
            }
            (word.to_owned(), rest)
        };
        self.rest = skip_blank(rest);
        Ok(word)
    }

    fn error(&self, expected: &str) -> SyntaxError {
        let line = 1 + self.text[..self.text.len() - self.rest.len()].matches('\n').count();
        SyntaxError(format!("invalid JAAS syntax in line {line}: expected {expected}"))
    }
}

fn skip_blank(mut text: &str) -> &str {
    loop {
        text = text.trim_start();
        if text.starts_with("//") {
            text = text.trim_start_matches(|c| c != '\n');
        } else if let Some((_, rest)) = text.strip_prefix("/*").and_then(|t| t.split_once("*/")) {
            text = rest;
        } else {
            return text;
        }
    }
}

/// Splits the quoted string at the start of `text` from what follows it.
fn unquote(text: &str) -> Option<(String, &str)> {
    let mut chars = text.chars();
    let quote = chars.next()?;
    let mut value = String::new();
    loop {
        match chars.next()? {
            '\n' => return None,
            '\\' => value.push(unescape(&mut chars)?),
            c if c == quote => return Some((value, chars.as_str())),
            c => value.push(c),
        }
    }
}

/// The escapes of Java's `StreamTokenizer`: a password must mean the same here and in Java.
fn unescape(chars: &mut std::str::Chars<'_>) -> Option<char> {
    Some(match chars.next()? {
        'a' => '\x07',
        'b' => '\x08',
        'f' => '\x0c',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\x0b',
        first @ '0'..='7' => {
            let mut code = first.to_digit(8)?;
            for _ in 0..if first <= '3' { 2 } else { 1 } {
                let Some(digit) = chars.clone().next()?.to_digit(8) else { break };
                code = code * 8 + digit;
                chars.next();
            }
            char::from_u32(code)?
        }
        other => other,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_may_have_crlf_comments_and_escapes() {
        let text = "// users\r\nKafkaServer {\r\n a.B REQUIRED /* user_old=\"x\"\r\n */ \
            user_a-1 = \"p;//\\\"\\101\\\\\"\r\n user_b='q' debug=true// why\r\n;\r\n \
            c.D optional;\r\n};\r\ninternal.KafkaServer { };";
        let sections = parse_file(text).unwrap();
        let [first, second] = &sections["KafkaServer"][..] else { panic!("not two modules") };
        assert_eq!(first.options("user_").collect::<Vec<_>>(), [("a-1", "p;//\"A\\"), ("b", "q")]);
        assert!(first.is_enabled("debug"));
        assert_eq!(second.class(), "c.D");
        assert!(sections["internal.KafkaServer"].is_empty());
    }

    #[test]
    fn errors_name_the_line_and_quote_nothing() {
        for (text, expected) in [
            ("a.B required\npassword=\"hidden\"", "line 2: expected an option, or ';'"),
            ("a.B required password=\"hidden;", "line 1: expected a closing quote"),
            ("a.B required password=my hidden;", "expected '='"),
            ("a.B hidden;", "expected 'required'"),
            ("a.B required /* user_a=hidden;", "expected an option"),
        ] {
            let error = parse_config(text).err().unwrap().to_string();
            assert!(error.contains(expected) && !error.contains("hidden"), "{error}");
        }
    }
}
