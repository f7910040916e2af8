//! With an authorizer, only some callers get the metrics that have names.

use ringlane_acl::{Acl, Operation, PatternType, Permission, Resource, ResourceType};
use ringlane_client::metrics::ReadMetrics;
use ringlane_client::support::DescribeProcess;
use ringlane_client::{AclBinding, Acls, Admin, Client, NewTopic, ScramUsers, manage};
use ringlane_wire::ErrorCode;

use super::revocation::{browser_of, client_of, with_app};
use super::secured;
use crate::multi_broker::browser::{self, Browser};
use crate::multi_broker::{Brokers, guarded};

const TOPIC: &str = "takeover";

fn started(setting: &str) -> Brokers {
    let mut brokers = secured(6, 1);
    browser::enable(&mut brokers);
    // It would allow User:ANONYMOUS everything, but no client is anonymous here.
    guarded::enable(&mut brokers);
    brokers.set("super.users=User:admin;User:node");
    brokers.set(setting);
    brokers.start();
    brokers
}

/// Returns whether the page has names. It must count rows as left out exactly if it has none.
async fn has_names(admin: &Client, login: Option<&str>) -> bool {
    let anonymous = || Browser::new(admin.reactor(), "http://10.0.0.1:9404".into());
    let browser = login.map_or_else(anonymous, |login| browser_of(admin.reactor(), 9404, login));
    let (status, page) = browser.get("/metrics").await;
    let page = page.as_str().expect("text");
    assert!(status == 200 && page.contains("\nringlane_partitions_led 1\n"), "{page}");
    let has_names = page.contains(TOPIC) || page.contains("User:admin");
    assert_eq!(page.contains("\nringlane_rows_left_out 0\n"), has_names, "{page}");
    has_names
}

async fn allow_on_cluster(admin: &Client, principal: &str) {
    let acl = AclBinding::from(&Acl {
        resource_type: ResourceType::Cluster,
        resource_name: Resource::CLUSTER.name.into(),
        pattern: PatternType::Literal,
        principal: principal.into(),
        host: "*".into(),
        operation: Operation::Describe,
        permission: Permission::Allow,
    });
    let connection = admin.connection(1).await.unwrap();
    Acls::new(&connection).create(&[acl]).await.unwrap();
}

#[test]
fn names_need_a_login_with_describe_on_the_cluster() {
    with_app(&mut started("ringlane.metrics.allowed.users="), async |admin| {
        Admin::new(admin).create_topic(&NewTopic::new(TOPIC, 1)).await.unwrap();
        assert!(!has_names(admin, None).await);
        allow_on_cluster(admin, "User:other").await;
        assert!(!has_names(admin, Some("app:first")).await);
        let app = client_of(admin.reactor(), "app", "first").await;
        let refused = manage::call(&app, &ReadMetrics {}).await.unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED));

        allow_on_cluster(admin, "User:app").await;
        assert!(has_names(admin, Some("app:first")).await);
        assert!(manage::call(&app, &ReadMetrics {}).await.unwrap().contains(TOPIC));
        let warnings = manage::call(&app, &DescribeProcess {}).await.unwrap_err();
        assert_eq!(
            warnings.code(),
            Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED),
            "it needs Alter"
        );
        assert!(!has_names(admin, Some("app:wrong")).await);
        ScramUsers::new(admin).delete("app", None).await.unwrap();
        assert!(!has_names(admin, Some("app:first")).await);
    });
}

#[test]
fn a_setting_opens_the_names_to_some_or_to_all() {
    for (allowed, is_open) in [("User:app", false), ("User:*", true)] {
        let mut brokers = started(&format!("ringlane.metrics.allowed.users={allowed}"));
        with_app(&mut brokers, async move |admin| {
            Admin::new(admin).create_topic(&NewTopic::new(TOPIC, 1)).await.unwrap();
            allow_on_cluster(admin, "User:other").await;
            assert!(has_names(admin, Some("app:first")).await);
            assert_eq!(has_names(admin, None).await, is_open);
        });
    }
}
