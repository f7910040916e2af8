//! The security settings that Kafka takes as Java system properties in `KAFKA_OPTS`.

use ringlane_properties::{Properties, Property};

const JAAS_FILE: &str = "ringlane.sasl.jaas.file";
const CHECK_REVOCATION: &str = "com.sun.net.ssl.checkRevocation";

/// Adds the settings in `options` that `security` lacks.
pub(in crate::config) fn apply(
    options: &str,
    security: &mut Properties,
    is_secured: bool,
) -> Result<(), String> {
    if let Some(path) = system_property(options, "java.security.auth.login.config")
        && security.get(JAAS_FILE).is_none()
    {
        // Java also takes a URL, and a second equals sign.
        let path = path.trim_start_matches('=').trim_start_matches("file:");
        security.insert_property(JAAS_FILE, Property::new("KAFKA_OPTS", JAAS_FILE, path));
    }
    let checks = system_property(options, CHECK_REVOCATION).unwrap_or_default();
    if checks.eq_ignore_ascii_case("true") && is_secured {
        return Err(format!(
            "KAFKA_OPTS: -D{CHECK_REVOCATION}=true: Ringlane checks neither CRLs nor OCSP: \
             deny the revoked principals with ACLs, and remove this option"
        ));
    }
    Ok(())
}

/// The value of the last `-Dname=value`.
fn system_property<'a>(options: &'a str, name: &str) -> Option<&'a str> {
    const QUOTES: [char; 2] = ['"', '\''];
    options.split_whitespace().rev().find_map(|option| {
        let rest = option.trim_matches(QUOTES).strip_prefix("-D")?.strip_prefix(name)?;
        Some(rest.strip_prefix('=')?.trim_matches(QUOTES))
    })
}

#[test]
fn the_jaas_file_is_taken_and_revocation_checks_are_refused() {
    let options = format!("-Xmx1G -Djava.security.auth.login.config=/a -D{CHECK_REVOCATION}=true");
    for (given, file) in [(None, "/a"), (Some((JAAS_FILE, "/b")), "/b")] {
        let mut security = Properties::from_iter(given);
        apply(&options, &mut security, false).expect("no secured listener");
        assert_eq!(security.get(JAAS_FILE), Some(file));
        apply(&options, &mut security, true).expect_err("cannot be honoured");
    }
}
