//! The files of the pages, embedded in the binary.

use ringlane_http::http::StatusCode;
use ringlane_http::{Response, response};

macro_rules! assets {
    ($($path:literal,)+) => {
        const ASSETS: &[(&str, &str)] = &[$(($path, include_str!(concat!("../assets/", $path)))),+];
    };
}

assets! {
    "api.js",
    "diff.js",
    "export.js",
    "format.js",
    "history.js",
    "icon.svg",
    "index.html",
    "main.js",
    "pages/acls.js",
    "pages/broker.js",
    "pages/connections.js",
    "pages/export.js",
    "pages/group.js",
    "pages/groups.js",
    "pages/load.js",
    "pages/login.js",
    "pages/maintenance.js",
    "pages/mirrors.js",
    "pages/moves.js",
    "pages/overview.js",
    "pages/partitions.js",
    "pages/produce.js",
    "pages/quorum.js",
    "pages/quotas.js",
    "pages/readers.js",
    "pages/record.js",
    "pages/records.js",
    "pages/registration.js",
    "pages/resend.js",
    "pages/rules.js",
    "pages/schemas.js",
    "pages/security.js",
    "pages/settings.js",
    "pages/subject.js",
    "pages/tiering.js",
    "pages/topic.js",
    "pages/topics.js",
    "pages/transactions.js",
    "styles/charts.css",
    "styles/layout.css",
    "styles/theme.css",
    "styles/widgets.css",
    "ui/charts.js",
    "ui/change.js",
    "ui/dom.js",
    "ui/forms.js",
    "ui/payload.js",
    "ui/position.js",
    "ui/rates.js",
    "ui/sidebar.js",
    "ui/table.js",
    "ui/widgets.js",
    "view.js",
}

pub(crate) fn find(path: &str) -> Option<Response> {
    let name = if path == "/" { "index.html" } else { path.strip_prefix('/')? };
    let (_, content) = ASSETS.iter().find(|(known, _)| *known == name)?;
    let content_type = match name.rsplit_once('.')?.1 {
        "css" => "text/css; charset=utf-8",
        "html" => "text/html; charset=utf-8",
        "svg" => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    Some(response(StatusCode::OK, content_type, *content))
}

#[test]
fn every_imported_module_is_embedded() {
    let lines = ASSETS.iter().flat_map(|(_, content)| content.lines());
    for (_, import) in lines.filter_map(|line| line.strip_suffix("\";")?.split_once(" from \".")) {
        let name = import.trim_start_matches(['.', '/']);
        assert!(ASSETS.iter().any(|(known, _)| known.ends_with(name)), "{name}");
    }
}
