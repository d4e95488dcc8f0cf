//! Images by version, from a ConfigMap that people keep for many clusters.
//!
//! **Invariant:** a version that the catalog does not have is a problem of the manifest: nothing is changed,
//! and no other image is guessed. A catalog that cannot be read for a while is none.

use crate::apply::Class;
use crate::build::Kind;
use crate::runtime::context::{Context, ReconcileError};
use k8s_openapi::api::core::v1::ConfigMap;
use rmq_operator_api::{Field, ImageSpec, Problem, Reason, RocketMQCluster};
use std::borrow::Cow;

/// The cluster with the image of its catalog; as it is when it names none, or with what is wrong.
pub(super) async fn resolve<'a>(
    cluster: &'a RocketMQCluster,
    context: &Context,
) -> Result<(Cow<'a, RocketMQCluster>, Option<Problem>), ReconcileError> {
    let Some(catalog) = &cluster.spec.image_catalog_ref else {
        return Ok((Cow::Borrowed(cluster), None));
    };
    let name = &catalog.name;
    let namespace = cluster.metadata.namespace.as_deref().unwrap_or_default();
    let found = match context
        .read::<ConfigMap>(Kind::ConfigMap, namespace, name)
        .await
    {
        Ok(Some(found)) => named(&found, name, &cluster.spec.version),
        Ok(None) => Err(format!("ConfigMap {name} does not exist")),
        Err(error) if error.class() == Class::Permanent => Err(error.to_string()),
        // Asked again soon: the manifest is as good as before.
        Err(error) => return Err(error),
    };
    let image = match found {
        Ok(image) => image,
        Err(says) => return Ok((Cow::Borrowed(cluster), Some(problem(says)))),
    };
    let mut resolved = cluster.clone();
    // Done with; a manifest has one or the other.
    resolved.spec.image_catalog_ref = None;
    let before = resolved.spec.image.take().unwrap_or_default();
    resolved.spec.image = Some(ImageSpec {
        pull_policy: before.pull_policy,
        pull_secrets: before.pull_secrets,
        ..image
    });
    Ok((Cow::Owned(resolved), None))
}

/// The image of a version; the error is what is missing.
fn named(catalog: &ConfigMap, name: &str, version: &str) -> Result<ImageSpec, String> {
    let text = catalog.data.as_ref().and_then(|data| data.get(version));
    text.and_then(|text| image(text))
        .ok_or_else(|| format!("ConfigMap {name} has no image under the key {version}"))
}

/// Something that is wrong with the catalog.
pub(super) fn problem(says: String) -> Problem {
    Problem {
        field: Field::Spec("imageCatalogRef".to_owned()),
        reason: Reason::Program { says },
    }
}

/// `registry:5000/name:tag` or `name@sha256:…`.
fn image(text: &str) -> Option<ImageSpec> {
    let text = text.trim();
    let (rest, digest) = match text.split_once('@') {
        Some((rest, digest)) => (rest, Some(digest.to_owned())),
        None => (text, None),
    };
    let (repository, tag) = match rest.rsplit_once(':') {
        Some((repository, tag)) if !tag.contains('/') => (repository, Some(tag.to_owned())),
        _ => (rest, None),
    };
    let known = !repository.is_empty() && (tag.is_some() || digest.is_some());
    known.then(|| ImageSpec {
        repository: Some(repository.to_owned()),
        // A digest says everything.
        tag: tag.filter(|_| digest.is_none()),
        digest,
        ..ImageSpec::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_is_read_as_people_write_it() {
        let of = |text: &str| image(text).map(|i| (i.repository.unwrap(), i.tag, i.digest));
        let text = |text: &str| Some(text.to_owned());
        assert_eq!(of("a/b:1"), Some(("a/b".to_owned(), text("1"), None)));
        let port = of("registry:5000/b:1");
        assert_eq!(port, Some(("registry:5000/b".to_owned(), text("1"), None)));
        let digest = of("registry:5000/b:1@sha256:ab");
        assert_eq!(
            digest,
            Some(("registry:5000/b".to_owned(), None, text("sha256:ab")))
        );
        assert_eq!(
            (of("registry:5000/b"), of(""), of(":1")),
            (None, None, None)
        );
    }
}
