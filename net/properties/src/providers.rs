//! Config providers (KIP-297, KIP-632, KIP-887, KIP-993): `${file:PATH:KEY}`,
//! `${directory:PATH:FILE}` and `${env:NAME}`.
//!
//! Apply them only to the operator's own files and arguments. Resolving a value from the network
//! would let a client read this host's files.

use std::collections::BTreeMap;
use std::path::{Component, Path};

use regex::Regex;

use crate::home::expand_home;
use crate::property::{Property, PropertyError};

const FILE_BYTES_MAX: u64 = 16 << 20;

pub(crate) fn read_file(path: &Path) -> Result<Vec<u8>, String> {
    ringlane_reactor::read_small(path, FILE_BYTES_MAX)
        .map_err(|error| format!("cannot read {}: {error}", path.display()))
}

/// The providers that a file declares. `file`, `directory` and `env` need no declaration.
pub struct Providers {
    /// The settings that start with `config.providers`.
    settings: BTreeMap<String, String>,
    read_file: fn(&Path) -> Result<Vec<u8>, String>,
    read_variable: fn(&str) -> Option<String>,
}

impl Providers {
    /// Whether `key` declares or configures a provider.
    pub fn is_declaration(key: &str) -> bool {
        key == "config.providers" || key.starts_with("config.providers.")
    }

    /// Collects the declarations among `properties`. Later ones win.
    pub fn declared_in<'a>(properties: impl IntoIterator<Item = &'a Property>) -> Self {
        let declarations = properties.into_iter().filter(|it| Self::is_declaration(&it.key));
        Self {
            settings: declarations.map(|it| (it.key.clone(), it.value.clone())).collect(),
            read_file,
            read_variable: |name| std::env::var(name).ok(),
        }
    }

    /// Replaces the references in a value. A provider's output is not resolved again, and `${…}`
    /// that names no provider stays as it is. Blocks the thread.
    ///
    /// # Errors
    /// A reference cannot be resolved. The value is then unchanged.
    pub fn resolve(&self, property: &mut Property) -> Result<(), PropertyError> {
        let (mut resolved, mut rest) = (String::new(), property.value.as_str());
        while let Some((before, after)) = rest.split_once("${")
            && let Some((reference, after_reference)) = after.split_once('}')
        {
            let found = self.look_up(reference).map_err(|problem| property.error(problem))?;
            resolved.push_str(before);
            resolved.push_str(found.as_deref().unwrap_or("${"));
            rest = if found.is_some() { after_reference } else { after };
        }
        resolved.push_str(rest);
        if resolved != property.value {
            let written = std::mem::replace(&mut property.value, resolved.trim().to_owned());
            property.unresolved = Some(written);
        }
        Ok(())
    }

    fn setting(&self, provider: &str, key: &str) -> Option<&str> {
        self.settings.get(&format!("config.providers.{provider}.{key}")).map(String::as_str)
    }

    fn is_listed(&self, provider: &str) -> bool {
        let list = self.settings.get("config.providers");
        list.is_some_and(|list| list.split(',').any(|name| name.trim() == provider))
    }

    /// Resolves `PROVIDER:[PATH:]KEY`.
    fn look_up(&self, reference: &str) -> Result<Option<String>, String> {
        let Some((provider, target)) = reference.split_once(':') else { return Ok(None) };
        let (path, key) = target.split_once(':').unwrap_or(("", target));
        let class = self.setting(provider, "class").and_then(|class| class.rsplit('.').next());
        let value = match (class, provider) {
            (Some("FileConfigProvider"), _) | (None, "file") => self.file(provider, path, key),
            (Some("DirectoryConfigProvider"), _) | (None, "directory") => {
                self.directory(provider, path, key)
            }
            (Some("EnvVarConfigProvider"), _) | (None, "env") => self.variable(provider, path, key),
            (None, _) if !self.is_listed(provider) => return Ok(None),
            _ => Err(format!(
                "config.providers.{provider}.class must be Kafka's FileConfigProvider, \
                 DirectoryConfigProvider or EnvVarConfigProvider: Ringlane cannot load Java classes"
            )),
        };
        value.map(Some)
    }

    fn file(&self, provider: &str, path: &str, key: &str) -> Result<String, String> {
        if path.is_empty() {
            return Err(format!("write the reference as ${{{provider}:PATH:KEY}}"));
        }
        let content = self.read_allowed(provider, Path::new(path))?;
        let all = Property::parse_all(path, &content).map_err(|error| error.0)?;
        let found = all.into_iter().rfind(|property| property.key == key);
        found.map(|property| property.value).ok_or_else(|| format!("{path} has no key {key}"))
    }

    fn directory(&self, provider: &str, path: &str, name: &str) -> Result<String, String> {
        if path.is_empty() || name.contains('/') {
            return Err(format!("write the reference as ${{{provider}:DIRECTORY:FILE_NAME}}"));
        }
        let path = Path::new(path).join(name);
        let bytes = self.read_allowed(provider, &path)?;
        let text = crate::decode_text(&bytes).map_err(|it| format!("{}: {it}", path.display()))?;
        Ok(text.trim_end_matches(['\r', '\n']).to_owned())
    }

    fn read_allowed(&self, provider: &str, path: &Path) -> Result<Vec<u8>, String> {
        let path = &expand_home(path);
        let allowed = self.setting(provider, "param.allowed.paths").unwrap_or_default();
        let mut roots = allowed.split(',').map(str::trim).filter(|root| !root.is_empty());
        let is_inside = roots.any(|root| path.starts_with(root))
            && !path.components().any(|part| part == Component::ParentDir);
        if !allowed.is_empty() && !is_inside {
            let path = path.display();
            return Err(format!(
                "{path} is not in config.providers.{provider}.param.allowed.paths"
            ));
        }
        (self.read_file)(path)
    }

    fn variable(&self, provider: &str, path: &str, name: &str) -> Result<String, String> {
        if !path.is_empty() {
            return Err(format!("write the reference as ${{{provider}:NAME}}, without a default"));
        }
        if let Some(pattern) = self.setting(provider, "param.allowlist.pattern") {
            let setting = format!("config.providers.{provider}.param.allowlist.pattern");
            let pattern = Regex::new(&format!("^(?:{pattern})$"))
                .map_err(|_| format!("{setting} is not a regular expression"))?;
            if !pattern.is_match(name) {
                return Err(format!("{name} does not match {setting}"));
            }
        }
        (self.read_variable)(name)
            .ok_or_else(|| format!("the environment variable {name} is not set"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(declarations: &str, value: &str) -> Result<Property, PropertyError> {
        let providers = Providers {
            read_file: |path| match path.to_str() {
                Some("/keys/all") => Ok(b"\xef\xbb\xbfa=old\r\na=tulip\r\nb=${env:A}".to_vec()),
                Some("/keys/one") => Ok(b"rose\r\n".to_vec()),
                _ => Err("no such file".into()),
            },
            read_variable: |name| (name == "A").then(|| "iris".into()),
            ..Providers::declared_in(&Property::parse_all("f", declarations.as_bytes())?)
        };
        let mut property = Property::new("f:9", "key", value);
        providers.resolve(&mut property).map(|()| property)
    }

    #[test]
    fn references_are_replaced_once_and_other_text_stays() {
        let alias = "config.providers.e.class=a.b.EnvVarConfigProvider";
        for (value, resolved) in [
            ("${file:/keys/all:a}", "tulip"),
            ("x=\"${directory:/keys:one}\" y=${env:A};", "x=\"rose\" y=iris;"),
            ("${e:A}", "iris"),
            ("${file:/keys/all:b}", "${env:A}"),
            ("${A} ${other:A} ${${env:A} ${", "${A} ${other:A} ${iris ${"),
        ] {
            let property = resolve(alias, value).expect(value);
            assert_eq!(property.value, resolved);
            assert_eq!(property.error("no").to_string(), format!("f:9: key={value}: no"));
        }
    }

    #[test]
    fn a_reference_that_cannot_be_resolved_is_an_error() {
        let paths = "config.providers.file.param.allowed.paths=/key,/other";
        for (declarations, value, problem) in [
            ("", "${env:B}", "B is not set"),
            ("", "${file:/keys/all:c}", "has no key c"),
            ("", "${file:/keys/all}", "${file:PATH:KEY}"),
            ("", "${directory:/a:/keys/one}", "FILE_NAME"),
            ("config.providers=vault", "${vault:a:b}", "cannot load Java classes"),
            (paths, "${file:/keys/all:a}", "allowed.paths"),
            (paths, "${file:/other/../keys/all:a}", "allowed.paths"),
            ("config.providers.env.param.allowlist.pattern=K_.*", "${env:A}", "does not match"),
        ] {
            let error = resolve(declarations, value).expect_err(value).to_string();
            assert!(error.starts_with("f:9: key=") && error.contains(problem), "{error}");
        }
    }
}
