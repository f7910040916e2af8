//! Certificate policies along a path (RFC 5280, section 6.1). Any policy is acceptable, so of the
//! valid policy tree only its deepest level matters, and its size stays linear (RFC 9618).

use std::collections::BTreeSet;

use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;

use super::defect::Defect;
use super::extensions::is_self_issued;

const ANY: &str = "2.5.29.32.0";

const MALFORMED: Defect = Defect::Malformed("a policy extension cannot be parsed");
const NO_POLICY: Defect = Defect::Policy("a CA requires a policy that all certificates share");

/// Each counter is the number of certificates after which a restriction applies.
pub(super) struct Policies {
    /// What the next certificate may assert.
    expected: BTreeSet<String>,
    until_explicit: u32,
    until_no_mapping: u32,
    until_no_any: u32,
}

impl Policies {
    /// The state below a trust anchor.
    pub(super) fn new() -> Self {
        let (expected, never) = (BTreeSet::from([ANY.to_owned()]), u32::MAX);
        Self { expected, until_explicit: never, until_no_mapping: never, until_no_any: never }
    }

    pub(super) fn pass_ca(&mut self, ca: &X509Certificate<'_>) -> Result<(), Defect> {
        let is_self_issued = is_self_issued(ca);
        self.narrow(ca, self.until_no_any > 0 || is_self_issued)?;
        self.map(ca)?;
        if self.until_explicit == 0 && self.expected.is_empty() {
            return Err(NO_POLICY);
        }
        let constraints = ca.policy_constraints().map_err(|_| MALFORMED)?.map(|it| it.value);
        // RFC 5280 requires this one to be critical, and Java ignores it otherwise.
        let inhibit_any = ca.inhibit_anypolicy().map_err(|_| MALFORMED)?.filter(|it| it.critical);
        for (counter, limit) in [
            (&mut self.until_explicit, constraints.and_then(|it| it.require_explicit_policy)),
            (&mut self.until_no_mapping, constraints.and_then(|it| it.inhibit_policy_mapping)),
            (&mut self.until_no_any, inhibit_any.map(|it| it.value.skip_certs)),
        ] {
            let rest = counter.saturating_sub(u32::from(!is_self_issued));
            *counter = rest.min(limit.unwrap_or(u32::MAX));
        }
        Ok(())
    }

    pub(super) fn finish(mut self, leaf: &X509Certificate<'_>) -> Result<(), Defect> {
        self.narrow(leaf, self.until_no_any > 0)?;
        let own = leaf.policy_constraints().map_err(|_| MALFORMED)?;
        let is_required = self.until_explicit <= 1
            || own.is_some_and(|it| it.value.require_explicit_policy == Some(0));
        if is_required && self.expected.is_empty() { Err(NO_POLICY) } else { Ok(()) }
    }

    /// Keeps the expected policies that `certificate` asserts.
    fn narrow(&mut self, certificate: &X509Certificate<'_>, takes_any: bool) -> Result<(), Defect> {
        let mut valid = BTreeSet::new();
        for extension in certificate.extensions().iter().filter(|_| !self.expected.is_empty()) {
            let ParsedExtension::CertificatePolicies(policies) = extension.parsed_extension()
            else {
                continue;
            };
            let mut has_any = false;
            for policy in policies {
                let id = policy.policy_id.to_id_string();
                if id == ANY {
                    has_any = true;
                } else if extension.critical && policy.policy_qualifiers.is_some() {
                    // A qualifier is a notice for a person, and nobody here can read it.
                    return Err(Defect::Policy("critical policies must not have qualifiers"));
                } else if self.expected.contains(&id) || self.expected.contains(ANY) {
                    valid.insert(id);
                }
            }
            if has_any && takes_any {
                valid.extend(self.expected.iter().cloned());
            }
        }
        self.expected = valid;
        Ok(())
    }

    /// Replaces the policies that `ca` maps, or drops them if mapping is inhibited.
    fn map(&mut self, ca: &X509Certificate<'_>) -> Result<(), Defect> {
        let Some(extension) = ca.policy_mappings().map_err(|_| MALFORMED)? else { return Ok(()) };
        let (valid, mut mapped) = (self.expected.clone(), Vec::new());
        for mapping in extension.value.mappings.iter().filter(|_| !valid.is_empty()) {
            let from = mapping.issuer_domain_policy.to_id_string();
            let to = mapping.subject_domain_policy.to_id_string();
            if from == ANY || to == ANY {
                return Err(Defect::Policy("anyPolicy must not be mapped"));
            }
            self.expected.remove(&from);
            if self.until_no_mapping > 0 && (valid.contains(&from) || valid.contains(ANY)) {
                mapped.push(to);
            }
        }
        self.expected.extend(mapped);
        Ok(())
    }
}
