//! The metrics of access control.

use super::Users;
use crate::metrics::{Page, counter};

pub(super) fn write(users: &Users, page: &mut Page) {
    let access = &users.shared.access;
    let directory = access.directory();
    let denied = counter(
        "rocketmq_auth_denied_total",
        "Requests that were denied, or would be without audit-only mode.",
    );
    page.by(denied, "reason", access.audit.denials());
    page.gauge(
        "rocketmq_auth_enforced",
        "1 if requests without valid credentials are denied.",
        access.is_enforced(),
    );
    page.gauge(
        "rocketmq_auth_users",
        "Users that this broker knows.",
        directory.users().count(),
    );
    page.gauge(
        "rocketmq_auth_unreadable_users",
        "Users whose password no key in authKeyFile decrypts.",
        directory.unreadable().count(),
    );
    page.gauge(
        "rocketmq_auth_key_reload_failing",
        "1 while a changed authKeyFile is rejected.",
        users.key_problem.lock().is_some(),
    );
    page.counter(
        "rocketmq_auth_revoked_connections_total",
        "Connections closed because their credentials were revoked.",
        access.revoked_connections(),
    );
    page.counter(
        "rocketmq_audit_suppressed_total",
        "Audit events that the rate limit kept out of the log.",
        access.audit.suppressed(),
    );
}
