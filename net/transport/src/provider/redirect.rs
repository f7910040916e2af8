//! Decides where a redirect leads, and what the next request may carry. Secrets go only to the
//! server that the operator named, and a redirect never gives up TLS.

use url::Url;

use super::Request;

/// Returns an `http:` or `https:` URL without credentials.
pub(super) fn parse(text: &str) -> Option<Url> {
    Url::parse(text).ok().filter(is_usable)
}

fn is_usable(url: &Url) -> bool {
    matches!(url.scheme(), "http" | "https") && !url.authority().contains('@')
}

pub(super) fn is_redirect(status: u16) -> bool {
    matches!(status, 300..=303 | 307 | 308)
}

/// Returns the request that follows a redirect of `request` to `location`, or why there is none.
pub(super) fn follow(
    from: &Url,
    request: &Request,
    status: u16,
    location: &str,
) -> Result<(Url, Request), &'static str> {
    let to = from.join(location).ok().filter(is_usable);
    let to = to.ok_or("a redirect does not lead to an https: or http: URL")?;
    if from.scheme() == "https" && to.scheme() != "https" {
        return Err("a redirect leads from https: to http:, and is not followed");
    }
    // Without ports, this includes the upgrade from http: to https:.
    let is_same_server = to.host() == from.host()
        && to.port() == from.port()
        && (to.scheme() == from.scheme() || to.port().is_none());
    // Only 303 means that a form has been processed. A token endpoint takes no GET.
    let form = request.form.clone().filter(|_| status != 303);
    if form.is_some() && !is_same_server {
        return Err("a redirect would send credentials to another server; configure the final URL");
    }
    let authorization = request.authorization.clone().filter(|_| is_same_server);
    Ok((to, Request { authorization, form }))
}

#[test]
fn secrets_stay_with_the_configured_server() {
    let secret = Some(ringlane_properties::Secret::new("secret"));
    let get = Request { authorization: secret.clone(), form: None };
    let post = Request { authorization: secret.clone(), form: secret };
    for (from, request, status, location, expected) in [
        ("https://a/x/y", &post, 307, "z?q", Some(("https://a/x/z?q", true, true))),
        ("https://a/", &post, 301, "https://A:443/z", Some(("https://a/z", true, true))),
        ("http://a/", &post, 308, "https://a/", Some(("https://a/", true, true))),
        ("https://a/", &post, 303, "//b/", Some(("https://b/", false, false))),
        ("https://a/", &get, 302, "https://a:8/", Some(("https://a:8/", false, false))),
        ("https://a/", &post, 307, "https://b/", None),
        ("https://a/", &get, 302, "http://a/", None),
        ("http://a/", &get, 302, "file:///keys", None),
        ("http://a/", &get, 302, "http://u@a/", None),
    ] {
        let next = follow(&parse(from).unwrap(), request, status, location).ok();
        let next = next.as_ref();
        let next =
            next.map(|(to, it)| (to.as_str(), it.authorization.is_some(), it.form.is_some()));
        assert_eq!(next, expected, "{from} to {location}");
    }
}
