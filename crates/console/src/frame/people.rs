//! Who is logged in, and ending the sessions of one of them.
//!
//! **Invariant:** only a super user gets either. No broker checks that, and no page has a session's key.

use std::time::Instant;

use serde_json::{Value, json};

use super::{Context, Error, Outcome, Plan, Result, View, access::Login};

/// One row for each person, and for each user that logged in with its password.
fn rows(cx: &Context) -> Result<Vec<Value>> {
    if !cx.may_open("sessions", "") {
        return Err(Error::forbidden("sessions need a super user"));
    }
    let mut sessions = cx.app.access.browsers.lock();
    let mut all: Vec<_> = sessions.all(Instant::now()).collect();
    all.sort_by_key(|(id, _, idle)| (*id, *idle));
    let rows = all.chunk_by(|a, b| a.0 == b.0).filter_map(|own| {
        let (id, Login::Broker(user, _, person), idle) = own.first()? else {
            return None;
        };
        let name = person.as_ref().map_or(user, |it| &it.name);
        let used = cx.now().millis() - idle.as_millis() as i64;
        Some(json!({ "id": id, "name": name, "user": user, "count": own.len(), "usedAt": used }))
    });
    Ok(rows.collect())
}

pub(crate) fn list(cx: &Context) -> Result<View> {
    let data = json!({ "sessions": rows(cx)? });
    Ok(View::new("users/sessions.html", &data))
}

pub(crate) fn end(cx: Context) -> Result<Plan> {
    let id: String = cx.require("id")?;
    let row = rows(&cx)?.into_iter().find(|row| row["id"] == id);
    let row = row.ok_or_else(|| Error::not_found(format!("{id} has no session")))?;
    let plan = Plan::new("session.end", "users/end_sessions.html", &row).subject(&id);
    Ok(plan.apply(async move {
        cx.app.access.browsers.lock().remove_user(&id);
        Ok(Outcome::new(&row))
    }))
}
