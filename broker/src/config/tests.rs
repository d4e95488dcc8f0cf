//! The table, the two file forms and changes over the wire.

use rmq_config::{ConfigError, Sources};

use super::{LiveSettings, Loaded, Settings, UpdateError, parse_properties, settings::TABLE};

fn parse(text: &str) -> Result<Loaded, ConfigError> {
    let mut loaded = Loaded::default();
    parse_properties(&mut loaded, text).map(|()| loaded)
}

#[test]
fn a_java_file_is_read_and_keys_without_effect_are_named() {
    let text = "brokerName=b\nflushDiskType = SYNC_FLUSH\nsendMessageThreadPoolNums=4\n\
                warmMapedFileEnable=true";
    let loaded = parse(text).unwrap();
    assert_eq!(loaded.settings.broker_name, "b");
    assert_eq!(loaded.settings.flush_disk_type, super::FlushDiskType::Sync);
    assert_eq!(
        loaded.without_effect,
        ["sendMessageThreadPoolNums", "warmMapedFileEnable"]
    );
}

#[test]
fn javas_keys_of_tiered_storage_lead_to_the_archive() {
    for key in [
        "messageStorePlugIn",
        "tieredStorageLevel",
        "objectStoreBucket",
    ] {
        let error = parse(&format!("{key}=x")).unwrap_err().to_string();
        assert!(error.contains("the archive (archiveUrl)"), "{error}");
    }
}

#[test]
fn a_misspelt_key_is_refused_with_the_nearest_one() {
    let error = parse("brokerIp1=10.0.0.1").unwrap_err().to_string();
    assert!(error.contains("brokerIP1"), "{error}");
}

#[test]
fn values_out_of_bounds_say_what_is_expected() {
    for text in [
        "listenPort=70000",
        "listenPort=abc",
        "maxMessageSize=-1",
        "flushDiskType=FOO",
    ] {
        assert!(
            matches!(parse(text), Err(ConfigError::Value { .. })),
            "{text}"
        );
    }
}

#[test]
fn paths_addresses_and_identity_cannot_be_changed_over_the_wire() {
    let live = LiveSettings::new(Settings::default());
    for key in [
        "storePathRootDir",
        "rocketmqHome",
        "brokerName",
        "listenPort",
        "configBlackList",
        "brokerConfigPath",
        "filterServerNums",
        "bindAddress",
    ] {
        let outcome = live.update(format!("traceOn=false\n{key}=1").as_bytes());
        assert!(matches!(outcome, Err(UpdateError::Forbidden(_))), "{key}");
    }
    assert!(live.get().trace_on, "nothing was applied in part");
}

#[test]
fn a_store_with_compacted_topics_is_refused_but_an_empty_folder_is_not() {
    let root = tempfile::tempdir().unwrap();
    let check = || super::refused::check_queue_kinds(root.path());
    let folder = root.path().join("compaction/compactionLog");
    std::fs::create_dir_all(&folder).unwrap();
    assert_eq!(check(), Ok(()));
    std::fs::create_dir(folder.join("prices")).unwrap();
    assert!(check().unwrap_err().contains("compacted topics"));
}

#[test]
fn a_store_with_tables_in_rocksdb_is_refused_and_the_live_route_is_named() {
    for name in [
        "config/consumerOffsets",
        "config/metadata",
        "config/rdb",
        "kvStore",
    ] {
        let root = tempfile::tempdir().unwrap();
        let check = || super::refused::check_not_rocksdb(root.path());
        std::fs::create_dir_all(root.path().join(name)).unwrap();
        assert_eq!(check(), Ok(()));
        std::fs::write(root.path().join(name).join("CURRENT"), "MANIFEST-000005\n").unwrap();
        assert!(check().unwrap_err().contains("rocketmq migrate check"));
    }
}

#[test]
fn a_bad_value_or_unknown_key_changes_nothing() {
    let live = LiveSettings::new(Settings::default());
    assert!(matches!(
        live.update(b"traceOn=false\nfileReservedTime=-5"),
        Err(UpdateError::Value(_))
    ));
    assert!(matches!(
        live.update(b"traceOn=false\nnoSuchKey=1"),
        Err(UpdateError::Unknown(_))
    ));
    assert!(matches!(live.update(b""), Err(UpdateError::Syntax(_))));
    assert!(live.get().trace_on);
}

#[test]
fn a_good_change_counts_at_once() {
    let live = LiveSettings::new(Settings::default());
    live.update(b"autoCreateTopicEnable=false\nfileReservedTime=48")
        .unwrap();
    assert!(!live.get().auto_create_topic_enable);
    assert_eq!(live.get().file_reserved_time.get(), 48);
}

#[test]
fn every_key_reads_back_what_it_prints() {
    let mut changed = Settings::default();
    for (key, default) in Settings::default().entries() {
        let others = [
            "10000",
            "2",
            "true",
            "false",
            "2000000",
            "SYNC_FLUSH",
            "SYNC_MASTER",
            "POP",
        ];
        let mut others = others.into_iter().filter(|other| *other != default);
        if let Some(other) = others.find(|other| TABLE.set(&mut changed, key, other).is_ok()) {
            assert!(
                changed.entries().contains(&(key, other.to_owned())),
                "{key}"
            );
        }
    }
    let mut read = Settings::default();
    for (key, text) in changed.entries() {
        assert_eq!(TABLE.set(&mut read, key, &text), Ok(true), "{key}");
    }
    assert_eq!(format!("{read:?}"), format!("{changed:?}"));
    assert_ne!(read.entries(), Settings::default().entries());
}

#[test]
fn a_java_promise_that_would_be_false_here_is_refused_with_the_reason_and_what_to_do() {
    for (text, says) in [
        ("aclEnable=true", "may do everything"),
        ("useTLS=true", "set tls.enable"),
        ("enableDLegerCommitLog=true", "keep this broker on Java"),
        ("duplicationEnable=true", "keep this broker on Java"),
        ("storeType=defaultRocksDB", "RocksDB"),
        ("readOnlyCommitLogStorePaths=/old", "/commitlog"),
        (
            "cleanFileForciblyEnable=false",
            "diskSpaceCleanForciblyRatio",
        ),
        ("fetchNamesrvAddrByAddressServer=true", "namesrvAddr"),
    ] {
        let error = parse(text).unwrap_err().to_string();
        assert!(error.starts_with(&format!("{text}: ")), "{error}");
        assert!(error.contains(says), "{error}");
    }
}

#[test]
fn java_values_that_are_true_here_are_taken_without_a_warning() {
    let loaded = parse(
        "aclEnable=false\nauthenticationEnabled=False\nauthorizationEnabled=false\n\
         enableControllerMode=false\nenableDLegerCommitLog=false\nduplicationEnable=false\n\
         storeType=default\ntls.server.mode=permissive\nbrokerRole=ASYNC_MASTER\n\
         messageStorePlugIn=\ninSyncReplicas=1\n",
    )
    .unwrap();
    assert_eq!(loaded.without_effect, Vec::<String>::new());
}

#[test]
fn a_commit_log_elsewhere_is_refused_and_one_that_is_linked_or_in_place_is_taken() {
    let dir = tempfile::tempdir().unwrap();
    let (root, elsewhere) = (dir.path().join("store"), dir.path().join("log"));
    std::fs::create_dir_all(&root).unwrap();
    std::fs::create_dir_all(&elsewhere).unwrap();
    let check = |log: &str| {
        // The root may come after the log, and from an argument.
        let mut sources = Sources::file("a.conf", format!("storePathCommitLog={log}"));
        sources.set("--data", "storePathRootDir", root.to_str().unwrap());
        let outcome = super::read(&sources);
        outcome.map(drop).map_err(|error| error.to_string())
    };
    let text = |path: &std::path::Path| path.display().to_string();
    check(&format!("{}/", text(&root.join("commitlog")))).unwrap();
    let error = check(&text(&elsewhere)).unwrap_err();
    assert!(error.contains("storePathCommitLog="), "{error}");
    let place = text(&root.join("commitlog"));
    assert!(
        error.contains(&format!("move or link the folder to {place}")),
        "{error}"
    );
    check(&format!("{place},{}", text(&elsewhere))).unwrap_err();
    std::os::unix::fs::symlink(&elsewhere, root.join("commitlog")).unwrap();
    check(&text(&elsewhere)).unwrap();
}

#[test]
fn keys_of_access_control_are_known_and_their_secrets_never_shown() {
    let secret = "S3cr3tWord";
    let text = format!(
        "initAuthenticationUser={{\"username\":\"a\",\"password\":\"{secret}\"}}\n\
         innerClientAuthenticationCredentials={{\"accessKey\":\"a\",\"secretKey\":\"{secret}\"}}\n\
         authConfigPath=/auth\ntls.server.keyPassword={secret}\nnamesrvDomain=jmenv\n"
    );
    let loaded = parse(&text).unwrap();
    assert_eq!(
        loaded.without_effect,
        ["authConfigPath", "tls.server.keyPassword", "namesrvDomain"]
    );
    assert!(!format!("{loaded:?}").contains(secret));
}

#[test]
fn no_key_is_listed_twice() {
    let known = TABLE.all().map(|(name, _)| name.to_ascii_lowercase());
    let mut known: Vec<_> = known.collect();
    let count = known.len();
    known.sort_unstable();
    known.dedup();
    assert_eq!(known.len(), count);
}

#[test]
fn a_key_on_the_black_list_cannot_be_changed_over_the_wire() {
    let loaded = parse("configBlackList=configBlackList; autoCreateTopicEnable").unwrap();
    let live = LiveSettings::new(loaded.settings);
    for text in ["autoCreateTopicEnable=false", "configBlackList="] {
        let outcome = live.update(text.as_bytes());
        assert!(matches!(outcome, Err(UpdateError::Forbidden(_))), "{text}");
    }
    live.update(b"traceOn=false").unwrap();
    assert!(live.get().auto_create_topic_enable);
}

#[test]
fn every_key_of_the_archive_and_of_a_restore_is_guarded() {
    for key in TABLE.keys {
        if key.name.starts_with("archive") || key.name.starts_with("restore") {
            assert!(TABLE.guarded.contains(&key.name), "{}", key.name);
        }
    }
}
