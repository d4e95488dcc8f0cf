//! An API server in memory, as far as an operator sees one: objects with versions, watches that tell of
//! every change, server-side apply by manager, deletion by ownership.
//!
//! **Invariant:** it knows kinds by their paths alone and decides nothing: no pod is ever made here. What it
//! is told to refuse, it refuses before anything is changed.

use axum::body::Body;
use bytes::Bytes;
use futures::StreamExt as _;
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use tokio::sync::watch;

/// What a server is asked.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) method: http::Method,
    pub(crate) path: String,
    pub(crate) query: String,
    /// Whether the body is a server-side apply.
    pub(crate) applies: bool,
    pub(crate) body: Value,
}

impl Request {
    pub(crate) fn is_write(&self) -> bool {
        self.method != http::Method::GET
    }

    fn asks(&self, name: &str) -> Option<String> {
        let mut pairs = self
            .query
            .split('&')
            .filter_map(|pair| pair.split_once('='));
        let (_, value) = pairs.find(|(key, _)| *key == name)?;
        Some(
            value
                .replace("%3D", "=")
                .replace("%2F", "/")
                .replace("%2C", ",")
                .replace("%28", "(")
                .replace("%29", ")")
                .replace('+', " "),
        )
    }
}

/// What is refused: the code, or nothing.
pub(crate) type Faults = Box<dyn FnMut(&Request) -> Option<u16> + Send>;

/// See the module.
#[derive(Clone)]
pub(crate) struct ApiServer {
    state: Arc<Mutex<State>>,
    /// The newest version, for those who watch.
    newest: watch::Sender<u64>,
}

#[derive(Default)]
struct State {
    objects: BTreeMap<String, Value>,
    /// What each manager applied last, by object.
    applied: BTreeMap<(String, String), Value>,
    /// Every change: version, path, kind of event, object.
    changes: Vec<(u64, String, &'static str, Value)>,
    /// Watches from before this version are told that it is too old.
    oldest: u64,
    version: u64,
    writes: Vec<String>,
    requests: usize,
    faults: Option<Faults>,
    /// How often the open watches were silenced.
    silences: u64,
}

/// An answer: a code with a body, or every change from a version on.
enum Answer {
    Now(u16, Value),
    Changes(u64),
}

impl ApiServer {
    pub(crate) fn new() -> Self {
        Self {
            state: Arc::default(),
            newest: watch::channel(0).0,
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// From now on `faults` says what is refused.
    pub(crate) fn refuse(&self, faults: Option<Faults>) {
        self.state().faults = faults;
    }

    /// Ends every watch, and makes those that begin with an older version begin anew.
    pub(crate) fn forget_changes(&self) {
        let mut state = self.state();
        state.version += 1;
        state.oldest = state.version;
        let version = state.version;
        drop(state);
        self.newest.send_replace(version);
    }

    /// The watches that are open now stay open, and report nothing more.
    pub(crate) fn silence_watches(&self) {
        self.state().silences += 1;
    }

    /// Makes or changes an object, as a user does.
    pub(crate) fn put(&self, path: &str, object: Value) {
        let mut state = self.state();
        let has = state.objects.get(path).cloned();
        let mut next = has.unwrap_or_else(|| json!({}));
        merge(&mut next, object);
        state.store(path, next);
        let version = state.version;
        drop(state);
        self.newest.send_replace(version);
    }

    pub(crate) fn get(&self, path: &str) -> Option<Value> {
        self.state().objects.get(path).cloned()
    }

    /// Everything there is, by path.
    pub(crate) fn objects(&self) -> BTreeMap<String, Value> {
        self.state().objects.clone()
    }

    /// Paths of all writes so far, in their order; events and leases are none.
    pub(crate) fn writes(&self) -> Vec<String> {
        self.state().writes.clone()
    }

    /// How many requests came so far.
    pub(crate) fn requests(&self) -> usize {
        self.state().requests
    }

    /// Answers one request.
    pub(crate) fn handle(&self, request: &Request) -> http::Response<Body> {
        let answer = {
            let mut state = self.state();
            state.requests += 1;
            let refused = state.faults.as_mut().and_then(|faults| faults(request));
            let answer = match refused {
                Some(403) => {
                    let mut body = status(403, "no new content");
                    body["details"] = json!({"causes": [{"reason": "NamespaceTerminating"}]});
                    Answer::Now(403, body)
                }
                Some(code) => Answer::Now(code, status(code, "not now")),
                None => state.answer(request),
            };
            let version = state.version;
            drop(state);
            self.newest.send_if_modified(|newest| {
                let changed = *newest != version;
                *newest = version;
                changed
            });
            answer
        };
        let (code, body) = match answer {
            Answer::Now(code, body) => (code, Body::from(body.to_string())),
            Answer::Changes(from) => (200, self.watch(request, from)),
        };
        http::Response::builder()
            .status(code)
            .header("content-type", "application/json")
            .body(body)
            .expect("code and header are sound")
    }

    /// Every change of a kind after version `from`, a line each, until it is too old.
    fn watch(&self, request: &Request, from: u64) -> Body {
        let scope = Scope::of(request);
        let begun = (self.clone(), self.newest.subscribe(), from, scope);
        let silences = self.state().silences;
        let lines = futures::stream::unfold(
            begun,
            move |(server, mut newest, mut from, scope)| async move {
                loop {
                    if server.state().silences != silences {
                        std::future::pending::<()>().await;
                    }
                    let (lines, next) = server.state().since(&scope, from)?;
                    from = next;
                    if !lines.is_empty() {
                        return Some((lines, (server, newest, from, scope)));
                    }
                    newest.changed().await.ok()?;
                }
            },
        );
        Body::from_stream(lines.map(|lines| Ok::<_, Infallible>(Bytes::from(lines))))
    }
}

/// Which objects a list or watch means.
struct Scope {
    /// `configmaps`, with the path before it.
    root: String,
    namespace: Option<String>,
    selector: Option<String>,
}

impl Scope {
    fn of(request: &Request) -> Self {
        let parts: Vec<&str> = request.path.split('/').collect();
        let at = parts.iter().position(|part| *part == "namespaces");
        let (root, namespace) = match at.filter(|at| at + 2 < parts.len()) {
            Some(at) => {
                let root = format!("{}/{}", parts[..at].join("/"), parts[at + 2]);
                (root, Some(parts[at + 1].to_owned()))
            }
            None => (request.path.clone(), None),
        };
        Self {
            root,
            namespace,
            selector: request.asks("labelSelector"),
        }
    }

    fn has(&self, path: &str, object: &Value) -> bool {
        let metadata = &object["metadata"];
        let (Some(kind), Some((root, _))) = (
            self.root.rsplit('/').next(),
            path.split_once("/namespaces/"),
        ) else {
            return false;
        };
        let place =
            path.split('/').rev().nth(1) == Some(kind) && self.root == format!("{root}/{kind}");
        let namespace = self.namespace.as_deref();
        place
            && namespace.is_none_or(|namespace| metadata["namespace"] == namespace)
            && self
                .selector
                .iter()
                .all(|all| selects(all, &metadata["labels"]))
    }
}

/// Knows `key`, `key=value` and `key in (one,other)`.
fn selects(selector: &str, labels: &Value) -> bool {
    let mut in_list = false;
    let mut terms = selector.split(|sign| {
        in_list = sign == '(' || (in_list && sign != ')');
        sign == ',' && !in_list
    });
    terms.all(|term| {
        let Some((key, values)) = term.split_once('=').or_else(|| term.split_once(" in ")) else {
            return labels.get(term).is_some();
        };
        let mut values = values.trim_matches(['(', ')']).split(',');
        values.any(|value| labels[key] == value)
    })
}

impl State {
    fn answer(&mut self, request: &Request) -> Answer {
        let path = request.path.trim_end_matches("/status");
        let is_status = path.len() < request.path.len();
        if request.asks("dryRun").is_some() {
            return Answer::Now(201, request.body.clone());
        }
        if request.is_write() && !path.contains("/leases") && !path.contains("/events") {
            self.writes.push(request.path.clone());
        }
        match request.method {
            http::Method::GET if request.asks("watch").as_deref() == Some("true") => {
                let from = request
                    .asks("resourceVersion")
                    .and_then(|text| text.parse().ok());
                Answer::Changes(from.unwrap_or(self.version))
            }
            http::Method::GET if is_list(path) => Answer::Now(200, self.list(request)),
            http::Method::GET => match self.objects.get(path) {
                Some(found) => Answer::Now(200, found.clone()),
                None => Answer::Now(404, status(404, "not found")),
            },
            http::Method::PATCH => self.patch(request, path, is_status),
            http::Method::DELETE => self.delete(path, &request.body),
            _ => {
                let name = request.body["metadata"]["name"].as_str().unwrap_or("one");
                let path = if is_list(path) {
                    format!("{path}/{name}")
                } else {
                    path.to_owned()
                };
                if path.contains("/events") {
                    return Answer::Now(201, request.body.clone());
                }
                Answer::Now(201, self.store(&path, request.body.clone()))
            }
        }
    }

    fn list(&self, request: &Request) -> Value {
        let scope = Scope::of(request);
        let objects = self
            .objects
            .iter()
            .filter(|(path, object)| scope.has(path, object));
        let items: Vec<_> = objects.map(|(_, object)| object.clone()).collect();
        json!({
            "kind": "List", "apiVersion": "v1",
            "metadata": {"resourceVersion": self.version.to_string()}, "items": items,
        })
    }

    /// Lines of a watch from version `from` on, and the version that they reach; none ends the watch.
    fn since(&self, scope: &Scope, from: u64) -> Option<(String, u64)> {
        if from < self.oldest {
            // Told once: whoever watches lists anew after it.
            let gone = json!({"type": "ERROR", "object": status(410, "too old")});
            return (from > 0).then(|| (format!("{gone}\n"), 0));
        }
        let new = self
            .changes
            .iter()
            .rev()
            .take_while(|(version, ..)| *version > from);
        let mut lines: Vec<String> = new
            .filter(|(_, path, _, object)| scope.has(path, object))
            .map(|(_, _, kind, object)| format!("{}\n", json!({"type": kind, "object": object})))
            .collect();
        lines.reverse();
        Some((lines.concat(), self.version.max(from)))
    }

    fn patch(&mut self, request: &Request, path: &str, is_status: bool) -> Answer {
        let has = self.objects.get(path).cloned();
        let mut body = request.body.clone();
        for key in ["uid", "resourceVersion"] {
            let (wanted, found) = (
                &body["metadata"][key],
                has.as_ref().map(|has| &has["metadata"][key]),
            );
            if !wanted.is_null() && found != Some(wanted) {
                return Answer::Now(409, status(409, "the object has been modified"));
            }
        }
        let Some(mut next) = has.or_else(|| (request.applies && !is_status).then(|| json!({})))
        else {
            return Answer::Now(404, status(404, "not found"));
        };
        if request.applies {
            let manager = request.asks("fieldManager").unwrap_or_default();
            let key = (path.to_owned(), format!("{manager}{is_status}"));
            if let Some(before) = self.applied.insert(key, body.clone()) {
                drop_unsaid(&mut next, &before, &body);
            }
        }
        if !is_status && let Some(body) = body.as_object_mut() {
            body.remove("status");
        }
        merge(&mut next, body);
        let stored = self.store(path, next);
        if stored["metadata"]["deletionTimestamp"].is_string()
            && stored["metadata"]["finalizers"]
                .as_array()
                .is_none_or(Vec::is_empty)
        {
            self.remove(path);
        }
        Answer::Now(200, stored)
    }

    fn delete(&mut self, path: &str, options: &Value) -> Answer {
        let Some(mut found) = self.objects.get(path).cloned() else {
            return Answer::Now(404, status(404, "not found"));
        };
        let uid = &options["preconditions"]["uid"];
        if !uid.is_null() && *uid != found["metadata"]["uid"] {
            return Answer::Now(409, status(409, "the UID is another one"));
        }
        let held = found["metadata"]["finalizers"]
            .as_array()
            .is_some_and(|all| !all.is_empty());
        if held {
            found["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
            self.store(path, found);
        } else {
            self.remove(path);
        }
        Answer::Now(200, status(200, "deleted"))
    }

    /// An object goes, and everything that it owns.
    fn remove(&mut self, path: &str) {
        let Some(gone) = self.objects.remove(path) else {
            return;
        };
        self.applied.retain(|(of, _), _| of != path);
        self.version += 1;
        let uid = gone["metadata"]["uid"].clone();
        self.changes
            .push((self.version, path.to_owned(), "DELETED", gone));
        let owned = |object: &Value| {
            let owners = object["metadata"]["ownerReferences"].as_array();
            owners.is_some_and(|owners| owners.iter().any(|owner| owner["uid"] == uid))
        };
        let left: BTreeSet<String> = self
            .objects
            .iter()
            .filter(|(_, object)| owned(object))
            .map(|(path, _)| path.clone())
            .collect();
        for path in left {
            self.remove(&path);
        }
    }

    /// Keeps an object if it is new: with version, generation, UID, and an address if it is a Service.
    fn store(&mut self, path: &str, mut object: Value) -> Value {
        let before = self.objects.get(path);
        if before == Some(&object) {
            return object;
        }
        self.version += 1;
        let generation = match before {
            Some(before) if before["spec"] == object["spec"] => {
                before["metadata"]["generation"].as_i64().unwrap_or(1)
            }
            Some(before) => before["metadata"]["generation"].as_i64().unwrap_or(0) + 1,
            None => 1,
        };
        let mut parts = path.split('/').rev();
        let (name, kind) = (
            parts.next().unwrap_or_default(),
            parts.next().unwrap_or_default(),
        );
        let namespace = parts.next().unwrap_or_default();
        let kind_of = if before.is_some() {
            "MODIFIED"
        } else {
            "ADDED"
        };
        let metadata = &mut object["metadata"];
        metadata["name"] = json!(name);
        metadata["namespace"] = json!(namespace);
        metadata["generation"] = json!(generation);
        metadata["resourceVersion"] = json!(self.version.to_string());
        if metadata["uid"].is_null() {
            metadata["uid"] = json!(format!("{path}#{}", self.version));
            metadata["creationTimestamp"] = json!("2026-01-01T00:00:00Z");
        }
        if kind == "services" && object["spec"]["clusterIP"].is_null() {
            let high = self.version / 250 % 250;
            let low = self.version % 250 + 1;
            // On loopback, because the operator may connect to it.
            object["spec"]["clusterIP"] = json!(format!("127.96.{high}.{low}"));
        }
        self.objects.insert(path.to_owned(), object.clone());
        self.changes
            .push((self.version, path.to_owned(), kind_of, object.clone()));
        object
    }
}

/// Whether a path is that of a whole kind.
fn is_list(path: &str) -> bool {
    let after = path.split_once("/namespaces/").map(|(_, rest)| rest);
    after.is_none_or(|rest| rest.split('/').count() == 2)
}

fn status(code: u16, message: &str) -> Value {
    let reason = match code {
        403 => "Forbidden",
        404 => "NotFound",
        409 => "Conflict",
        410 => "Expired",
        429 => "TooManyRequests",
        _ => "InternalError",
    };
    json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "message": message,
        "status": if code < 300 { "Success" } else { "Failure" }, "reason": reason, "code": code,
    })
}

/// Fields that a manager applied once and does not say any more go.
fn drop_unsaid(live: &mut Value, before: &Value, now: &Value) {
    let (Some(live), Some(before)) = (live.as_object_mut(), before.as_object()) else {
        return;
    };
    let empty = Map::new();
    let now = now.as_object().unwrap_or(&empty);
    for (key, value) in before {
        match now.get(key) {
            None => {
                live.remove(key);
            }
            Some(now) => {
                if let Some(live) = live.get_mut(key) {
                    drop_unsaid(live, value, now);
                }
            }
        }
    }
}

fn merge(old: &mut Value, new: Value) {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            for (key, value) in new {
                if value.is_null() {
                    old.remove(&key);
                } else {
                    merge(old.entry(key).or_insert(Value::Null), value);
                }
            }
        }
        (old @ Value::Null, Value::Object(new)) => {
            *old = json!({});
            merge(old, Value::Object(new));
        }
        (old, new) => *old = new,
    }
}
