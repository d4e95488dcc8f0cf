//! Applies the rule of a request to its sender.
//!
//! **Invariant:** neither audit-only mode nor a whitelist lets a stranger change users, or weakens
//! `peerTlsMode=require`.

use std::{cell::RefCell, sync::Arc};

use rmq_auth::Denial;
use rmq_protocol::body::SetbackKind;

use super::{Access, Directory, Scope, Verdict, caller::Identity};
use crate::shared::{Call, Failure, Shared};

/// Who may send a request. Servers may send all.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Rule {
    Servers,
    Super,
    /// A change of users or policies, for Super users.
    ManageUsers,
    /// Users who have the permissions that the function asks for.
    Use(fn(&Scope<'_>) -> Verdict),
    /// The same for an administrative change, which is audited.
    Change(fn(&Scope<'_>) -> Verdict),
}

/// Checks the requests of one batch against one view of the users.
#[derive(Debug)]
pub(crate) struct Guard<'a> {
    shared: &'a Shared,
    directory: Option<Arc<Directory>>,
}

impl<'a> Guard<'a> {
    pub(crate) fn new(shared: &'a Shared) -> Self {
        Self {
            shared,
            directory: None,
        }
    }

    /// Fails with code 16 if the request must not be served.
    #[inline]
    pub(crate) fn check(&mut self, call: &Call<'_>, rule: Rule) -> Result<(), Failure> {
        let access = &self.shared.access;
        // A user that a stranger created on an open cluster would keep its rights once authentication is on.
        let is_reserved =
            access.requires_peers && matches!(rule, Rule::Servers | Rule::ManageUsers);
        if !access.authenticates && !is_reserved {
            return Ok(());
        }
        let is_strict = is_reserved || matches!(rule, Rule::ManageUsers);
        self.judge(call, rule)
            .or_else(|denial| access.deny(call, &denial, is_strict))
            .inspect_err(|it| self.shared.note_refusal(call, SetbackKind::Denied, it))
    }

    fn judge(&mut self, call: &Call<'_>, rule: Rule) -> Verdict {
        let (shared, access) = (self.shared, &self.shared.access);
        if matches!(rule, Rule::Use(_) | Rule::Change(_)) && access.is_open(call) {
            return Ok(());
        }
        let directory = self.directory.get_or_insert_with(|| access.directory());
        let identity = access
            .identify(directory, call)
            .map_err(|denial| match (denial, rule) {
                (Denial::Unsigned, Rule::Servers) => Denial::ServersOnly,
                (denial, _) => denial,
            })?;
        if let Some(credentials) = identity.credentials.filter(|_| access.is_enforced()) {
            access
                .logins
                .note(call.conn, identity.source.ip(), credentials);
        }
        let Some(user) = identity.user else {
            return Ok(());
        };
        match rule {
            Rule::Servers => Err(Denial::ServersOnly),
            Rule::Use(needs) | Rule::Change(needs) => shared.check_policies(call, &identity, needs),
            _ if user.is_super() => Ok(()),
            _ => Err(Denial::SuperOnly),
        }
    }
}

impl Access {
    /// As in Java, a request without a user cannot pass authorization unless that is waived too.
    fn is_open(&self, call: &Call<'_>) -> bool {
        self.unauthenticated_codes.contains(&call.header.code) && !self.needs_permission(call)
    }

    fn needs_permission(&self, call: &Call<'_>) -> bool {
        self.authorizes && !self.unauthorized_codes.contains(&call.header.code)
    }

    #[cold]
    fn deny(&self, call: &Call<'_>, denial: &Denial, is_strict: bool) -> Result<(), Failure> {
        let enforced = is_strict || !self.audit_only;
        self.audit.denied(&self.event(call), denial, enforced);
        if enforced {
            return Err(Failure::no_permission(denial.to_string()));
        }
        Ok(())
    }
}

impl Shared {
    fn check_policies(
        &self,
        call: &Call<'_>,
        identity: &Identity<'_>,
        needs: impl FnOnce(&Scope<'_>) -> Verdict,
    ) -> Verdict {
        match identity.user {
            Some(user) if !user.is_super() && self.access.needs_permission(call) => needs(&Scope {
                shared: self,
                call,
                require: &|resource, actions| {
                    user.acl().check(resource, actions, identity.source.ip())
                },
            }),
            _ => Ok(()),
        }
    }

    /// A second check of an admitted request, for a resource that only the store can name.
    pub(crate) fn authorize(
        &self,
        call: &Call<'_>,
        needs: impl FnOnce(&Scope<'_>) -> Verdict,
    ) -> Result<(), Failure> {
        let access = &self.access;
        if !access.needs_permission(call) {
            return Ok(());
        }
        let directory = access.directory();
        let verdict = match access.identify(&directory, call) {
            Ok(identity) => self.check_policies(call, &identity, needs),
            // Admission has logged it.
            Err(_) if access.audit_only => Ok(()),
            Err(denial) => Err(denial),
        };
        verdict.or_else(|denial| access.deny(call, &denial, false))
    }

    /// Writes an audit line for each resource of a request that has succeeded, if its rule asks for that.
    pub(crate) fn audit_change(&self, call: &Call<'_>, rule: Rule) {
        let (Rule::Change(needs), true) = (rule, self.access.authenticates) else {
            return;
        };
        let subjects = RefCell::new(Vec::new());
        let listed = needs(&Scope {
            shared: self,
            call,
            require: &|resource, _| {
                subjects.borrow_mut().push(resource.to_string());
                Ok(())
            },
        });
        let rest = listed.err().map(|_| "a system topic".to_owned());
        for subject in subjects.into_inner().into_iter().chain(rest) {
            self.access
                .audit
                .changed(&self.access.event(call), &subject);
        }
    }
}
