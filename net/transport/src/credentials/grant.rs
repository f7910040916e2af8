//! What a client sends to a token endpoint, from Kafka's, librdkafka's or Strimzi's settings.

use ringlane_properties::{Properties, PropertyError, Secret};
use ringlane_reactor::Reactor;
use ringlane_sasl::ClientError;
use ringlane_sasl::jaas::Module;
use ringlane_sasl::oauth::strimzi::Options;

use crate::provider::strimzi::{self, client_login, grant_form, grant_type};
use crate::provider::{Request, Text, basic, form, url_encode};

const JWT_ASSERTION: &str = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";

pub(super) struct Grant {
    authorization: Option<Secret>,
    form: Secret,
    /// A further field, whose file another program renews.
    renewed: Option<(&'static str, Text)>,
}

impl Grant {
    /// The client credentials grant (RFC 6749, section 4.4; KIP-768).
    pub(super) fn kafka(properties: &Properties, module: &Module) -> Result<Self, PropertyError> {
        let is_encoded = properties.boolean("sasl.oauthbearer.header.urlencode")?.unwrap_or(false);
        let required = |name: &str, option: &str| {
            let java = format!("sasl.oauthbearer.client.credentials.client.{name}");
            let librdkafka = properties.non_empty(&format!("sasl.oauthbearer.client.{name}"));
            let value = properties.non_empty(&java).or(module.option(option)).or(librdkafka);
            let value = value.map(|it| if is_encoded { url_encode(it) } else { it.to_owned() });
            let missing = format!("set it, or the JAAS option {option}");
            value.ok_or_else(|| properties.error(&java, missing))
        };
        let login = basic(&required("id", "clientId")?, &required("secret", "clientSecret")?);
        let scope = properties.non_empty("sasl.oauthbearer.scope").or(module.option("scope"));
        let form = form(&[("grant_type", Some("client_credentials")), ("scope", scope)]);
        Ok(Self { authorization: Some(login), form, renewed: None })
    }

    /// Takes the first of a refresh token, a user's password, a secret and an assertion.
    pub(super) fn strimzi(options: Options<'_>) -> Result<Self, &'static str> {
        let id = options.get("oauth.client.id").ok_or("oauth.client.id is missing")?;
        let secret = options.get("oauth.client.secret");
        let grant = |secret: Option<&str>, kind, fields: &[_], renewed| Self {
            authorization: secret.map(|secret| client_login(id, secret)),
            form: grant_form(options, &[&[("grant_type", Some(kind))], fields].concat()),
            renewed,
        };
        if let Some(token) = strimzi::text(options, "oauth.refresh.token") {
            let fields = [("client_id", Some(id))];
            return Ok(grant(secret, "refresh_token", &fields, Some(("refresh_token", token))));
        }
        if let Some(user) = options.get("oauth.password.grant.username") {
            let password = options.get("oauth.password.grant.password");
            let password = password.ok_or("oauth.password.grant.password is missing")?;
            let fields = [("username", Some(user)), ("password", Some(password))];
            return Ok(grant(secret.or(Some("")), "password", &fields, None));
        }
        if secret.is_some() {
            return Ok(grant(secret, grant_type(options), &[], None));
        }
        let assertion = strimzi::text(options, "oauth.client.assertion");
        let assertion = assertion.ok_or("oauth.client.secret or another credential is missing")?;
        let kind = options.get("oauth.client.assertion.type").or(Some(JWT_ASSERTION));
        let fields = [("client_id", Some(id)), ("client_assertion_type", kind)];
        Ok(grant(None, grant_type(options), &fields, Some(("client_assertion", assertion))))
    }

    pub(super) async fn request(&self, reactor: &Reactor) -> Result<Request, ClientError> {
        let mut form = self.form.expose().to_owned();
        if let Some((name, text)) = &self.renewed {
            form.extend(["&", name, "=", &url_encode(text.read(reactor).await?.expose())]);
        }
        Ok(Request { authorization: self.authorization.clone(), form: Some(Secret::new(form)) })
    }
}

#[test]
fn strimzis_options_choose_the_grant() {
    for (options, has_login, expected) in [
        ("oauth.client.secret=s", true, "grant_type=client_credentials"),
        ("oauth.refresh.token=r", false, "grant_type=refresh_token&client_id=a"),
        (
            "oauth.password.grant.username=u oauth.password.grant.password=\"p&\"",
            true,
            "grant_type=password&username=u&password=p%26",
        ),
        (
            "oauth.client.assertion=j oauth.client.assertion.type=t",
            false,
            "grant_type=client_credentials&client_id=a&client_assertion_type=t",
        ),
    ] {
        let text = format!("M required oauth.client.id=a oauth.audience=k {options};");
        let modules = ringlane_sasl::jaas::parse_config(&text).unwrap();
        let grant = Grant::strimzi(Options::of(&modules[0]).unwrap()).unwrap();
        assert_eq!(grant.form.expose(), format!("{expected}&audience=k"));
        assert_eq!(
            (grant.authorization.is_some(), grant.renewed.is_none()),
            (has_login, has_login)
        );
    }
}
