//! Detects static topics, which are not supported, in a Java store or on a Java master.
//!
//! **Invariant:** the check changes no file, so the Java broker can start on the store again.

use std::path::Path;

use rmq_protocol::body::{TopicConfigWrapper, TopicQueueMappingFile};

use crate::{error::StartError, files::read_json};

/// Served as an ordinary topic, a static topic would have other queue ids and offsets than its consumers know.
pub(crate) fn check_absent(store: &Path) -> Result<(), StartError> {
    let path = store.join("config/topicQueueMapping.json");
    let file = read_json(&path, TopicQueueMappingFile::from_json)?.unwrap_or_default();
    let topics: Vec<String> = file.topic_queue_mapping_info_map.into_keys().collect();
    if topics.is_empty() {
        return Ok(());
    }
    Err(StartError::StaticTopics { path, topics })
}

/// Logs the static topics in a master's table. Copying the master's log does them no harm.
pub(crate) fn report_of_master(table: &[u8]) {
    let topics = names_in(table);
    if !topics.is_empty() {
        tracing::error!(
            ?topics,
            "the master has static topics, which are not supported; delete them before this broker \
             becomes master"
        );
    }
}

/// The static topics in a master's table.
pub(crate) fn names_in(table: &[u8]) -> Vec<String> {
    TopicConfigWrapper::from_json(table)
        .map(|table| table.topic_queue_mapping_detail_map.into_keys().collect())
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn static_topics_are_found_in_the_table_of_a_master() {
        let table = br#"{"topicQueueMappingDetailMap":{"orders":{"hostedQueues":{0:[]}}}}"#;
        assert_eq!(names_in(table), ["orders"]);
        assert!(names_in(br#"{"topicConfigTable":{}}"#).is_empty());
    }

    #[test]
    fn a_store_is_refused_only_if_it_has_static_topics_and_they_are_named() {
        let store = tempfile::tempdir().unwrap();
        check_absent(store.path()).unwrap();
        fs::create_dir(store.path().join("config")).unwrap();
        let path = store.path().join("config/topicQueueMapping.json");
        fs::write(&path, r#"{"topicQueueMappingInfoMap":{}}"#).unwrap();
        check_absent(store.path()).unwrap();
        let mapped = r#"{"topicQueueMappingInfoMap":{"orders":{"hostedQueues":{0:[]}}}}"#;
        fs::write(&path, mapped).unwrap();
        let error = check_absent(store.path()).unwrap_err().to_string();
        assert!(error.contains(r#"static topics ["orders"]"#), "{error}");
    }
}
