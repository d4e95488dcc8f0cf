# The cases of the differential suite. Each row of the request table needs one named `valid`. The row's other cases take
# from it what they do not say, and header fields one by one. `ROW` names a valid case, and `ROW/name` another.
#
#   given     the cases that are sent first
#   header    its fields
#   body      a text, or JSON
#   effect    the case whose response shows what this one did
#   changes   it changes something that no query shows at once, so each variation needs topics and groups of its own
#   varied    whether it is varied field by field, as a valid case is by default. Every case is also sent to a replica
#   only      the keys of the response's body that are compared, if not all
#   open      the response is a table of figures to which each release adds, so only missing ones count
#   volatile  more keys of the response of which only the type is compared
#
# $topic, $group, $producer, $client, $user and $other are new names in each trial. Any other variable is a field of a
# response to a given case, and $logOffset is the offset in its `msgId`.

# Times, addresses, rates, offsets in the log, and IDs that a broker may make up.
volatile: [msgId, offsetMsgId, recallHandle, popTime, timestamp, dataVersion, mappingDataVersion, version, brokerAddr,
  clientAddr, remoteIP, lastUpdateTimestamp, lastTimestamp, consumeTps, topicPutTps, POP_CK, 1ST_POP_TIME, ORIGIN_MESSAGE_ID,
  PUSH_REPLY_TIME, rmqNow, UNIQ_KEY, transactionId, subVersion]

rows:
  # Producers. Messages go to queue 1, so that a default of 0 shows.
  SEND_MESSAGE:
    valid:
      given: [UPDATE_AND_CREATE_TOPIC]
      header: &send {producerGroup: $producer, topic: $topic, defaultTopic: TBW102, defaultTopicQueueNums: 4, queueId: 1, sysFlag: 0,
        bornTimestamp: 1700000000000, flag: 5, reconsumeTimes: 0, unitMode: false, maxReconsumeTimes: 16, batch: false, bname: compared,
        properties: "TAGS\x01tag\x02KEYS\x01key\x02UNIQ_KEY\x017F00000100002A9F0000000000000001\x02"}
      body: hello
      effect: PULL_MESSAGE/plain
    second: {given: [SEND_MESSAGE], body: again}
    new topic: {given: []}
    illegal topic: {header: {topic: a.b}, effect: null}
    unknown queue: {header: {queueId: 9}}
    half: {header: {sysFlag: 4, properties: "TRAN_MSG\x01true\x02PGROUP\x01$producer\x02UNIQ_KEY\x017F00000100002A9F0000000000000002\x02"},
      volatile: [queueOffset]}
    timer: {header: {properties: "TIMER_DELAY_SEC\x013600\x02UNIQ_KEY\x017F00000100002A9F0000000000000003\x02"}, volatile: [queueOffset]}
    lite:
      given: [UPDATE_AND_CREATE_TOPIC/lite, UPDATE_AND_CREATE_SUBSCRIPTIONGROUP/lite]
      header: {properties: "__LITE_TOPIC\x01$other\x02"}
      effect: null
  SEND_MESSAGE_V2:
    valid:
      given: [UPDATE_AND_CREATE_TOPIC]
      header: &short {a: $producer, b: $topic, c: TBW102, d: 4, e: 1, f: 0, g: 1700000000000, h: 5, i: "TAGS\x01tag\x02", j: 0, k: false,
        l: 16, m: false, "n": compared}
      body: hello
      effect: PULL_MESSAGE/plain
    illegal topic: {header: {b: a.b}, effect: null}
  SEND_BATCH_MESSAGE:
    valid: {given: [UPDATE_AND_CREATE_TOPIC], header: {<<: *short, i: "WAIT\x01true\x02", m: true}, body: [hello, again], effect: PULL_MESSAGE/plain}
    retry topic: {given: [HEART_BEAT], header: {b: "%RETRY%$group", e: 0}, effect: PULL_MESSAGE/retries}
  SEND_REPLY_MESSAGE:
    valid:
      given: [HEART_BEAT]
      header: {<<: *send, topic: Compared_REPLY_TOPIC, queueId: 0, properties: "REPLY_TO_CLIENT\x01$client\x02CORRELATION_ID\x011\x02"}
      body: hello
      volatile: [queueOffset]
    requester is away: {given: []}
  SEND_REPLY_MESSAGE_V2:
    valid:
      given: [HEART_BEAT]
      header: {<<: *short, b: Compared_REPLY_TOPIC, e: 0, i: "REPLY_TO_CLIENT\x01$client\x02CORRELATION_ID\x011\x02"}
      body: hello
      volatile: [queueOffset]

  # Timer messages and transactions.
  RECALL_MESSAGE:
    valid: {given: [SEND_MESSAGE/timer], header: {producerGroup: $producer, topic: $topic, recallHandle: $recallHandle}, changes: true}
    malformed handle: {header: {recallHandle: x}}
  GET_TIMER_CHECK_POINT: {valid: {}}
  GET_TIMER_METRICS: {valid: {}}
  END_TRANSACTION:
    valid:
      given: [SEND_MESSAGE/half]
      header: {topic: $topic, producerGroup: $producer, tranStateTableOffset: $queueOffset, commitLogOffset: $logOffset, commitOrRollback: 8,
        fromTransactionCheck: false, msgId: 7F00000100002A9F0000000000000002, transactionId: 7F00000100002A9F0000000000000002}
      effect: PULL_MESSAGE/plain
    offset ID: {header: {msgId: $msgId, transactionId: null}}
    rollback: {header: {commitOrRollback: 12}}
    other producer: {header: {producerGroup: $other}}
  RESUME_CHECK_HALF_MESSAGE:
    valid: {given: [SEND_MESSAGE/half], header: {topic: $topic, msgId: $msgId}, changes: true}

  # Membership of groups.
  HEART_BEAT:
    valid:
      given: [UPDATE_AND_CREATE_TOPIC, UPDATE_AND_CREATE_SUBSCRIPTIONGROUP]
      body:
        clientID: $client
        heartbeatFingerprint: 0
        withoutSub: false
        producerDataSet: [{groupName: $producer}]
        consumerDataSet:
          - {groupName: $group, consumeType: CONSUME_PASSIVELY, messageModel: CLUSTERING, consumeFromWhere: CONSUME_FROM_FIRST_OFFSET, unitMode: false,
             subscriptionDataSet: [&subscription {topic: $topic, subString: tag, tagsSet: [tag], codeSet: [114586], subVersion: 5, expressionType: TAG,
               classFilterMode: false}]}
      effect: GET_CONSUMER_CONNECTION_LIST
    fingerprint: {body: {clientID: $client, heartbeatFingerprint: 9, producerDataSet: [{groupName: $producer}]}, effect: GET_PRODUCER_CONNECTION_LIST}
  UNREGISTER_CLIENT:
    valid: {given: [HEART_BEAT], header: {clientID: $client, producerGroup: $producer, consumerGroup: $group}, effect: GET_CONSUMER_CONNECTION_LIST}
    unknown client: {given: []}
  CHECK_CLIENT_CONFIG:
    valid: {body: {clientId: $client, group: $group, subscriptionData: {topic: $topic, expressionType: SQL92, subString: a > 1, subVersion: 5}}}
    bad expression: {body: {clientId: $client, group: $group, subscriptionData: {topic: $topic, expressionType: SQL92, subString: a >}}}
  GET_CONSUMER_LIST_BY_GROUP:
    valid: {given: [HEART_BEAT], header: {consumerGroup: $group}}
    no members: {given: []}
  LOCK_BATCH_MQ:
    valid:
      given: [UPDATE_AND_CREATE_TOPIC]
      body: &lock {clientId: $client, consumerGroup: $group, onlyThisBroker: false, mqSet: &queues [{topic: $topic, brokerName: compared, queueId: 1}]}
      effect: LOCK_BATCH_MQ/held by another
    held by another: {given: [LOCK_BATCH_MQ], body: {clientId: $other, consumerGroup: $group, mqSet: *queues}, effect: null}
  UNLOCK_BATCH_MQ:
    valid: {given: [LOCK_BATCH_MQ], body: *lock, effect: LOCK_BATCH_MQ/held by another}
    not held: {given: [UPDATE_AND_CREATE_TOPIC]}

  # Pull consumers.
  PULL_MESSAGE:
    valid: &pull
      given: [SEND_MESSAGE, UPDATE_AND_CREATE_SUBSCRIPTIONGROUP]
      header: {consumerGroup: $group, topic: $topic, queueId: 1, queueOffset: 0, maxMsgNums: 32, sysFlag: 4, commitOffset: 1,
        suspendTimeoutMillis: 0, subscription: tag, subVersion: 5, expressionType: TAG, maxMsgBytes: 100000, bname: compared}
    plain: {header: {subscription: "*"}}
    commit: {header: {sysFlag: 5}, effect: QUERY_CONSUMER_OFFSET}
    forbidden: {given: [UPDATE_AND_GET_GROUP_FORBIDDEN]}
    retries: {given: [HEART_BEAT], header: {topic: "%RETRY%$group", queueId: 0, subscription: "*"}}
    dead letters: {given: [CONSUMER_SEND_MSG_BACK], header: {topic: "%DLQ%$group", queueId: 0, subscription: "*"}}
    by heartbeat: {given: [SEND_MESSAGE, HEART_BEAT], header: {sysFlag: 0, subscription: null}}
    no subscription: {header: {sysFlag: 0, subscription: null}}
    at the end: {header: {queueOffset: 1}}
    beyond the end: {header: {queueOffset: 9}}
    no match: {header: {subscription: none}}
    unknown topic: {header: {topic: $other}}
    unknown queue: {header: {queueId: 9}}
  LITE_PULL_MESSAGE:
    valid: *pull
    at the end: {header: {queueOffset: 1}}
  CONSUMER_SEND_MSG_BACK:
    valid:
      given: [SEND_MESSAGE, UPDATE_AND_CREATE_SUBSCRIPTIONGROUP]
      header: {offset: $logOffset, group: $group, delayLevel: -1, originMsgId: $msgId, originTopic: $topic, unitMode: false, maxReconsumeTimes: 16}
      effect: PULL_MESSAGE/dead letters
    retry: {header: {delayLevel: 18}}
    no message: {header: {offset: 99999999999}}
  QUERY_CONSUMER_OFFSET:
    valid: {given: [UPDATE_CONSUMER_OFFSET], header: {consumerGroup: $group, topic: $topic, queueId: 1, setZeroIfNotFound: false}}
    no offset: {given: [SEND_MESSAGE]}
    new group: {given: [SEND_MESSAGE], header: {setZeroIfNotFound: null}}
    new group in an empty queue: {given: [UPDATE_AND_CREATE_TOPIC], header: {setZeroIfNotFound: null}}
  UPDATE_CONSUMER_OFFSET:
    valid:
      given: [SEND_MESSAGE, UPDATE_AND_CREATE_SUBSCRIPTIONGROUP]
      header: {consumerGroup: $group, topic: $topic, queueId: 1, commitOffset: 1}
      effect: QUERY_CONSUMER_OFFSET
    unknown topic: {header: {topic: $other}}
    unknown queue: {header: {queueId: 9}}
  GET_MAX_OFFSET:
    valid: {given: [SEND_MESSAGE], header: {topic: $topic, queueId: 1, committed: true}}
    empty queue: {header: {queueId: 0}}
    unknown topic: {given: []}
  GET_MIN_OFFSET:
    valid: {given: [SEND_MESSAGE], header: {topic: $topic, queueId: 1}}
    empty queue: {header: {queueId: 0}}
    unknown topic: {given: []}
  SEARCH_OFFSET_BY_TIMESTAMP:
    valid: {given: [SEND_MESSAGE/second], header: {topic: $topic, queueId: 1, timestamp: 9000000000000, boundaryType: UPPER}}
    empty queue: {header: {queueId: 0}}
    unknown topic: {given: []}
  GET_EARLIEST_MSG_STORETIME:
    valid: {given: [SEND_MESSAGE], header: {topic: $topic, queueId: 1}}
    unknown topic: {given: []}

  # Pop consumers. A pop that was born in the future is never too late.
  POP_MESSAGE:
    valid:
      given: [SEND_MESSAGE/second, UPDATE_AND_CREATE_SUBSCRIPTIONGROUP]
      header: {consumerGroup: $group, topic: $topic, queueId: 1, maxMsgNums: 1, invisibleTime: 3600000, pollTime: 0, bornTime: 9000000000000,
        initMode: 0, expType: TAG, exp: tag, order: false}
      effect: POP_MESSAGE/waiting
      volatile: [reviveQid]
    # Java locks the queue while it commits the previous pop. A pop that cannot wait then finds nothing.
    waiting: {header: {pollTime: 3000, bornTime: 0}, effect: null, changes: true}
    ordered: {header: {order: true, attemptId: $other}, effect: null, changes: true}
    empty: {given: [UPDATE_AND_CREATE_TOPIC, UPDATE_AND_CREATE_SUBSCRIPTIONGROUP], effect: null}
    too many: {header: {maxMsgNums: 33}}
    unknown topic: {header: {topic: $other}}
  NOTIFICATION:
    valid:
      given: [SEND_MESSAGE, UPDATE_AND_CREATE_SUBSCRIPTIONGROUP]
      header: {consumerGroup: $group, topic: $topic, queueId: 1, pollTime: 0, bornTime: 9000000000000, order: false}
    empty: {header: {queueId: 0}}
    unknown topic: {header: {topic: $other}}
  PEEK_MESSAGE:
    valid:
      given: [SEND_MESSAGE, UPDATE_AND_CREATE_SUBSCRIPTIONGROUP]
      header: {consumerGroup: $group, topic: $topic, queueId: 1, maxMsgNums: 1}
    empty: {header: {queueId: 0}}
    unknown topic: {header: {topic: $other}}
  # Java commits the ack of an ordered pop at once, and others only after their invisible time.
  ACK_MESSAGE:
    valid:
      given: [POP_MESSAGE/ordered]
      header: &ack {consumerGroup: $group, topic: $topic, queueId: 1, offset: 0, extraInfo: 0 $popTime $invisibleTime $reviveQid 0 compared 1 0}
      effect: QUERY_CONSUMER_OFFSET
    unordered: {given: [POP_MESSAGE], effect: null, changes: true}
    beyond the end: {header: {offset: 9}}
  BATCH_ACK_MESSAGE:
    valid:
      given: [POP_MESSAGE/ordered]
      body: {brokerName: compared, acks: [{c: $group, t: $topic, r: "0", so: 0, q: 1, rq: 999, pt: $popTime, it: 3600000, b: AQ==}]}
      effect: QUERY_CONSUMER_OFFSET
  CHANGE_MESSAGE_INVISIBLETIME:
    valid: {given: [POP_MESSAGE], header: {<<: *ack, invisibleTime: 7200000}, changes: true, volatile: [reviveQid]}
    beyond the end: {header: {offset: 9}}
  POLLING_INFO:
    valid: {given: [UPDATE_AND_CREATE_TOPIC, UPDATE_AND_CREATE_SUBSCRIPTIONGROUP], header: {consumerGroup: $group, topic: $topic, queueId: 1}}
    unknown topic: {header: {topic: $other}}
  POP_ROLLBACK: {valid: {}}

  # Lite topics.
  POP_LITE_MESSAGE:
    valid:
      given: [LITE_SUBSCRIPTION_CTL, SEND_MESSAGE/lite]
      header: {clientId: $client, consumerGroup: $group, topic: $topic, maxMsgNum: 1, invisibleTime: 3600000, pollTime: 0, bornTime: 9000000000000,
        attemptId: $other}
      changes: true
    empty: {given: [LITE_SUBSCRIPTION_CTL]}
    unknown topic: {given: []}
  LITE_SUBSCRIPTION_CTL:
    valid:
      given: [UPDATE_AND_CREATE_TOPIC/lite, UPDATE_AND_CREATE_SUBSCRIPTIONGROUP/lite]
      body: {subscriptionSet: [{action: PARTIAL_ADD, clientId: $client, group: $group, topic: $topic, liteTopicSet: [$other], version: 1}]}
      effect: GET_LITE_CLIENT_INFO
  GET_BROKER_LITE_INFO:
    valid: {given: [LITE_SUBSCRIPTION_CTL], volatile: [body]}
  GET_PARENT_TOPIC_INFO:
    valid: {given: [SEND_MESSAGE/lite], header: {topic: $topic}, volatile: [lmqNum]}
    no parent: {given: [UPDATE_AND_CREATE_TOPIC]}
  GET_LITE_TOPIC_INFO:
    valid: {given: [LITE_SUBSCRIPTION_CTL, SEND_MESSAGE/lite], header: {parentTopic: $topic, liteTopic: $other}}
    unknown topic: {given: []}
  GET_LITE_CLIENT_INFO:
    valid:
      given: [LITE_SUBSCRIPTION_CTL]
      header: {parentTopic: $topic, group: $group, clientId: $client, maxCount: 10}
      volatile: [lastAccessTime, lastConsumeTime]
    unknown client: {header: {clientId: $other}}
  GET_LITE_GROUP_INFO:
    valid: {given: [LITE_SUBSCRIPTION_CTL, SEND_MESSAGE/lite], header: {group: $group, liteTopic: $other, topK: 5}, volatile: [earliestUnconsumedTimestamp]}
    unknown group: {given: []}
  TRIGGER_LITE_DISPATCH:
    valid: {given: [LITE_SUBSCRIPTION_CTL], header: {group: $group, clientId: $client}}
    unknown group: {given: []}

  # Controllers and other members. Java's brokers have no controller here, and ignore what one says.
  NOTIFY_BROKER_ROLE_CHANGED:
    valid: {header: {masterAddress: "127.0.0.1:1", masterEpoch: 0, syncStateSetEpoch: 0, masterBrokerId: 1}, body: {syncStateSet: [1], syncStateSetEpoch: 0}}
  EXCHANGE_BROKER_HA_INFO: {valid: {volatile: [masterHaAddress, masterAddress, masterFlushOffset]}}
  GET_BROKER_HA_STATUS: {valid: {volatile: [body]}}
  GET_BROKER_EPOCH_CACHE: {valid: {varied: false}}

  # Users and policies.
  AUTH_CREATE_USER:
    valid: {header: {username: $user}, body: {username: $user, password: a-long-password, userType: Normal, userStatus: enable}, effect: AUTH_GET_USER}
    again: {given: [AUTH_CREATE_USER]}
  AUTH_UPDATE_USER:
    valid: {given: [AUTH_CREATE_USER], header: {username: $user}, body: {username: $user, userType: Normal, userStatus: disable}, effect: AUTH_GET_USER}
    unknown user: {given: []}
  AUTH_DELETE_USER:
    valid: {given: [AUTH_CREATE_USER], header: {username: $user}, effect: AUTH_GET_USER}
    unknown user: {given: []}
  AUTH_GET_USER:
    valid: {given: [AUTH_CREATE_USER], header: {username: $user}}
    unknown user: {given: []}
  AUTH_LIST_USER:
    valid: {given: [AUTH_CREATE_USER], header: {filter: $user}}
    empty: {given: []}
  AUTH_CREATE_ACL:
    valid:
      given: [AUTH_CREATE_USER]
      header: {subject: "User:$user"}
      body: {subject: "User:$user", policies: [{policyType: Custom, entries: [{resource: "Topic:$topic", actions: [Pub], sourceIps: [127.0.0.1], decision: Allow}]}]}
      effect: AUTH_GET_ACL
    unknown user: {given: []}
  AUTH_UPDATE_ACL:
    valid:
      given: [AUTH_CREATE_ACL]
      header: {subject: "User:$user"}
      body: {subject: "User:$user", policies: [{policyType: Custom, entries: [{resource: "Topic:$topic", actions: [Sub], sourceIps: [127.0.0.1], decision: Deny}]}]}
      effect: AUTH_GET_ACL
  AUTH_DELETE_ACL:
    valid: {given: [AUTH_CREATE_ACL], header: {subject: "User:$user", policyType: Custom, resource: "Topic:$topic"}, effect: AUTH_GET_ACL}
    no policy: {given: [AUTH_CREATE_USER]}
  AUTH_GET_ACL:
    valid: {given: [AUTH_CREATE_ACL], header: {subject: "User:$user"}}
    no policy: {given: [AUTH_CREATE_USER]}
    unknown user: {given: []}
  AUTH_LIST_ACL:
    valid: {given: [AUTH_CREATE_ACL], header: {subjectFilter: $user, resourceFilter: $topic}}
    empty: {given: []}

  # Topics.
  UPDATE_AND_CREATE_TOPIC:
    valid:
      header: {topic: $topic, defaultTopic: TBW102, readQueueNums: 2, writeQueueNums: 2, perm: 6, topicFilterType: SINGLE_TAG, topicSysFlag: 0,
        order: false, force: false}
      effect: GET_TOPIC_CONFIG
    lite: {header: {attributes: +message.type=LITE}}
    unknown attribute: {header: {attributes: +colour=red}}
    illegal name: {header: {topic: a.b}}
    system topic: {header: {topic: SCHEDULE_TOPIC_XXXX}}
  UPDATE_AND_CREATE_TOPIC_LIST:
    valid:
      body: {topicConfigList: [{topicName: $topic, readQueueNums: 2, writeQueueNums: 2, perm: 4, topicFilterType: MULTI_TAG, topicSysFlag: 0, order: true}]}
      effect: GET_TOPIC_CONFIG
  DELETE_TOPIC_IN_BROKER:
    valid: {given: [SEND_MESSAGE], header: {topic: $topic}, effect: GET_TOPIC_STATS_INFO}
    unknown topic: {given: []}
    system topic: {header: {topic: SCHEDULE_TOPIC_XXXX}}
  GET_TOPIC_CONFIG:
    valid: {given: [UPDATE_AND_CREATE_TOPIC], header: {topic: $topic, lo: true}}
    unknown topic: {given: []}
  GET_ALL_TOPIC_CONFIG: {valid: {given: [UPDATE_AND_CREATE_TOPIC], volatile: [totalTopicNum]}}
  GET_SYSTEM_TOPIC_LIST_FROM_BROKER: {valid: {volatile: [topicList]}}
  GET_TOPIC_STATS_INFO:
    valid: {given: [SEND_MESSAGE], header: {topic: $topic}}
    unknown topic: {given: []}

  # Groups.
  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP:
    valid:
      body: &group {groupName: $group, consumeEnable: true, consumeFromMinEnable: false, consumeBroadcastEnable: false, consumeMessageOrderly: false,
        retryQueueNums: 1, retryMaxTimes: 5, brokerId: 0, whichBrokerWhenConsumeSlowly: 1, notifyConsumerIdsChangedEnable: false, groupSysFlag: 0,
        consumeTimeoutMinute: 10, groupRetryPolicy: {type: EXPONENTIAL, exponentialRetryPolicy: {initial: 1000, max: 60000, multiplier: 3}}}
      effect: GET_SUBSCRIPTIONGROUP_CONFIG
    lite: {given: [UPDATE_AND_CREATE_TOPIC/lite], body: {groupName: $group, consumeMessageOrderly: true, attributes: {+lite.bind.topic: $topic}}}
    illegal name: {body: {groupName: a.b}, effect: null}
  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST:
    valid: {body: {groupConfigList: [{groupName: $group, retryMaxTimes: 5, consumeEnable: false}]}, effect: GET_SUBSCRIPTIONGROUP_CONFIG}
  GET_SUBSCRIPTIONGROUP_CONFIG:
    valid: {given: [UPDATE_AND_CREATE_SUBSCRIPTIONGROUP], header: {group: $group}}
    unknown group: {given: []}
  GET_ALL_SUBSCRIPTIONGROUP_CONFIG: {valid: {given: [UPDATE_AND_GET_GROUP_FORBIDDEN], volatile: [totalGroupNum]}}
  DELETE_SUBSCRIPTIONGROUP:
    valid: {given: [UPDATE_CONSUMER_OFFSET], header: {groupName: $group, cleanOffset: true}, effect: QUERY_CONSUMER_OFFSET}
    unknown group: {given: []}
  UPDATE_AND_GET_GROUP_FORBIDDEN:
    valid: {given: [SEND_MESSAGE, UPDATE_AND_CREATE_SUBSCRIPTIONGROUP], header: {group: $group, topic: $topic, readable: false},
      effect: GET_ALL_SUBSCRIPTIONGROUP_CONFIG}
  QUERY_ASSIGNMENT:
    valid: {given: [HEART_BEAT], body: {topic: $topic, consumerGroup: $group, clientId: $client, strategyName: AVG, messageModel: CLUSTERING}}
    pop: {given: [HEART_BEAT, SET_MESSAGE_REQUEST_MODE]}
    no members: {given: [UPDATE_AND_CREATE_TOPIC]}
  SET_MESSAGE_REQUEST_MODE:
    valid:
      given: [UPDATE_AND_CREATE_TOPIC, UPDATE_AND_CREATE_SUBSCRIPTIONGROUP]
      body: {topic: $topic, consumerGroup: $group, mode: POP, popShareQueueNum: 2}
      effect: GET_ALL_MESSAGE_REQUEST_MODE
    retry topic: {body: {topic: "%RETRY%$group", consumerGroup: $group, mode: POP}}
  GET_ALL_MESSAGE_REQUEST_MODE: {valid: {given: [SET_MESSAGE_REQUEST_MODE]}}

  # The broker. Its settings outlast a trial, so each change is given its opposite.
  UPDATE_BROKER_CONFIG:
    valid: {given: [UPDATE_BROKER_CONFIG/default], body: transactionCheckMax=14, effect: GET_BROKER_CONFIG/changed}
    default: {given: [], body: transactionCheckMax=15}
    unknown key: {body: colour=red}
    protected key: {body: brokerConfigPath=elsewhere}
  GET_BROKER_CONFIG:
    valid: {only: [brokerName, brokerClusterName, brokerId, brokerPermission, autoCreateTopicEnable, flushDiskType, maxMessageSize]}
    changed: {given: [UPDATE_BROKER_CONFIG/default], only: [transactionCheckMax]}
    read ahead: {given: [SET_COMMITLOG_READ_MODE/default], only: [dataReadAheadEnable]}
  UPDATE_COLD_DATA_FLOW_CTR_CONFIG:
    valid: {body: $group=1000000, effect: GET_COLD_DATA_FLOW_CTR_INFO}
    no number: {body: $group=many}
  REMOVE_COLD_DATA_FLOW_CTR_CONFIG:
    valid: {given: [UPDATE_COLD_DATA_FLOW_CTR_CONFIG], body: $group, effect: GET_COLD_DATA_FLOW_CTR_INFO}
  GET_COLD_DATA_FLOW_CTR_INFO: {valid: {given: [UPDATE_COLD_DATA_FLOW_CTR_CONFIG]}}
  SET_COMMITLOG_READ_MODE:
    valid: {given: [SET_COMMITLOG_READ_MODE/default], header: {READ_AHEAD_MODE: 1}, effect: GET_BROKER_CONFIG/read ahead}
    default: {given: [], header: {READ_AHEAD_MODE: 0}}
    unknown mode: {header: {READ_AHEAD_MODE: 9}}
  GET_BROKER_RUNTIME_INFO: {valid: {open: true, volatile: [table]}}
  VIEW_BROKER_STATS_DATA:
    valid: {given: [SEND_MESSAGE], header: {statsName: TOPIC_PUT_NUMS, statsKey: $topic}, volatile: [body]}
    unknown topic: {given: []}
  CLEAN_EXPIRED_CONSUMEQUEUE: {valid: {}}
  CLEAN_UNUSED_TOPIC: {valid: {}}
  DELETE_EXPIRED_COMMITLOG: {valid: {}}

  # Clients. The suite agrees to whatever a broker passes on to it.
  GET_CONSUMER_CONNECTION_LIST:
    valid: {given: [HEART_BEAT], header: {consumerGroup: $group}}
    no members: {given: []}
  GET_PRODUCER_CONNECTION_LIST:
    valid: {given: [HEART_BEAT], header: {producerGroup: $producer}}
    no members: {given: []}
  GET_ALL_PRODUCER_INFO: {valid: {given: [HEART_BEAT]}}
  GET_CONSUMER_RUNNING_INFO:
    valid: {given: [HEART_BEAT], header: {consumerGroup: $group, clientId: $client, jstackEnable: false}}
    no members: {given: []}
  CONSUME_MESSAGE_DIRECTLY:
    valid: {given: [HEART_BEAT, SEND_MESSAGE], header: {consumerGroup: $group, clientId: $client, msgId: $msgId, brokerName: compared, topic: $topic}}
    no members: {given: [SEND_MESSAGE]}
  INVOKE_BROKER_TO_GET_CONSUMER_STATUS:
    valid: {given: [HEART_BEAT], header: {topic: $topic, group: $group, clientAddr: $client}}
    no members: {given: []}
  QUERY_SUBSCRIPTION_BY_CONSUMER:
    valid: {given: [HEART_BEAT], header: {group: $group, topic: $topic}}
    no members: {given: []}

  # Messages.
  QUERY_MESSAGE:
    valid:
      given: [SEND_MESSAGE]
      header: {topic: $topic, key: key, maxNum: 8, beginTimestamp: 0, endTimestamp: 9000000000000}
      volatile: [indexLastUpdateTimestamp, indexLastUpdatePhyoffset]
    unique ID: {header: {key: 7F00000100002A9F0000000000000001, _UNIQUE_KEY_QUERY: true}}
    no match: {header: {key: none}}
  VIEW_MESSAGE_BY_ID:
    valid: {given: [SEND_MESSAGE], header: {topic: $topic, offset: $logOffset}}
    no message: {header: {offset: 99999999999}}
  QUERY_CONSUME_QUEUE:
    valid:
      given: [SEND_MESSAGE/second, HEART_BEAT]
      header: {topic: $topic, queueId: 1, index: 0, count: 8, consumerGroup: $group}
      volatile: [physicOffset, physicSize]
    beyond the end: {header: {index: 9}}
    unknown topic: {given: []}

  # Progress.
  GET_CONSUME_STATS:
    valid: {given: [UPDATE_CONSUMER_OFFSET], header: {consumerGroup: $group, topic: $topic}}
    unknown group: {given: [SEND_MESSAGE]}
  GET_BROKER_CONSUME_STATS: {valid: {given: [UPDATE_CONSUMER_OFFSET], header: {isOrder: false}, volatile: [totalDiff, totalInflightDiff]}}
  QUERY_CONSUME_TIME_SPAN:
    valid:
      given: [UPDATE_CONSUMER_OFFSET]
      header: {topic: $topic, group: $group}
      volatile: [minTimeStamp, maxTimeStamp, consumeTimeStamp, delayTime, minTimeStampStr, maxTimeStampStr, consumeTimeStampStr]
    unknown topic: {given: []}
  QUERY_CORRECTION_OFFSET:
    valid: {given: [UPDATE_CONSUMER_OFFSET], header: {topic: $topic, compareGroup: $group}}
    unknown topic: {given: []}
  GET_ALL_CONSUMER_OFFSET: {valid: {given: [UPDATE_CONSUMER_OFFSET]}}
  GET_ALL_DELAY_OFFSET: {valid: {only: [dataVersion]}}
  QUERY_TOPIC_CONSUME_BY_WHO:
    valid: {given: [UPDATE_CONSUMER_OFFSET], header: {topic: $topic}}
    unknown topic: {given: []}
  QUERY_TOPICS_BY_CONSUMER:
    valid: {given: [UPDATE_CONSUMER_OFFSET], header: {group: $group}}
    unknown group: {given: []}
  INVOKE_BROKER_TO_RESET_OFFSET:
    valid:
      given: [UPDATE_CONSUMER_OFFSET]
      header: {topic: $topic, group: $group, queueId: 1, offset: 0, timestamp: 0, isForce: true}
      effect: QUERY_CONSUMER_OFFSET
    by time: {header: {queueId: null, offset: null}}
    beyond the end: {header: {offset: 9}}
    unknown group: {given: [SEND_MESSAGE]}
  CLONE_GROUP_OFFSET:
    valid: {given: [UPDATE_CONSUMER_OFFSET], header: {srcGroup: $group, destGroup: $other, topic: $topic, offline: true}, effect: QUERY_TOPIC_CONSUME_BY_WHO}
    no offsets: {given: [SEND_MESSAGE]}

  # Since Java 5.5.1.
  DELETE_TOPIC_IN_BROKER_LIST: {valid: {given: [UPDATE_AND_CREATE_TOPIC], body: {topicList: [$topic]}}}
  DELETE_SUBSCRIPTION_GROUP_LIST: {valid: {given: [UPDATE_AND_CREATE_SUBSCRIPTIONGROUP], body: {groupNameList: [$group]}}}

  # Ours alone. None of them may stop the group, so some are refused for the archive, migration or tail that it lacks.
  LIST_TIMERS: {valid: {header: {maxNum: 1}}}
  LIST_TRANSACTIONS: {valid: {header: {max: 1}}}
  FORWARD_FOR: {valid: {header: {brokerName: compared, clientAddress: "127.0.0.1:1"}}}
  VOUCH: {valid: {header: {brokerName: compared, masterBrokerId: 1, masterEpoch: 1, millis: 0}}}
  REPORT_NOW: {valid: {header: {brokerName: compared, rmqRound: 0}}}
  FENCE_WRITES: {valid: {header: {operation: $other, masterEpoch: 1, millis: 0}}}
  VACATE_LOG: {valid: {header: {clusterName: Compared, brokerName: compared, below: 0}}}
  FETCH_LOG_RANGE: {valid: {header: {clusterName: Compared, brokerName: compared, epoch: 1, start: 0, end: 4096}}}
  QUEUE_ENDS: {valid: {header: {rmqLogMin: 0}}}
  LIGHT_PAGE: {valid: {}}
  SYNC_MIGRATION: {valid: {}}
  AUTHENTICATE: {valid: {header: {authorization: "MQv2-HMAC-SHA1 Credential=$user, SignedHeaders=x-mq-date-time, Signature=00", dateTime: 20240101T000000Z}}}
  GET_USER_TABLE: {valid: {}}
  SET_QUOTAS: {valid: {body: {quotas: []}}}
  LIST_QUOTAS: {valid: {}}
  GET_QUOTA_USAGE: {valid: {}}
  GET_DELETION_TABLE: {valid: {}}
  GET_KV_BACKUP: {valid: {}}
  GET_QUOTA_TABLE: {valid: {}}
  SHARE_QUOTA_READS: {valid: {body: []}}
  GET_ARCHIVE_STATUS: {valid: {}}
  FLUSH_ARCHIVE: {valid: {}}
  PUT_ARCHIVE_MANIFEST: {valid: {body: "kind: RocketMQCluster"}}
  SEAL_ARCHIVE: {valid: {}}
  UNSEAL_ARCHIVE: {valid: {}}
  GET_MIGRATION_STATUS: {valid: {}}
  CUT_OVER: {valid: {body: {}}}
  ABORT_CUT_OVER: {valid: {}}
  VERIFY_LOG: {valid: {header: {start: false}}}
  LIST_SAVED_TAILS: {valid: {}}
  READ_SAVED_TAIL: {valid: {header: {id: 1, position: 0}}}
  DELETE_SAVED_TAIL: {valid: {header: {id: 1}}}
  GET_ORDER: {valid: {given: [UPDATE_AND_CREATE_TOPIC], header: {topic: $topic}}}
  CHANGE_ORDER: {valid: {given: [UPDATE_AND_CREATE_TOPIC], header: {topic: $topic}, body: {wanted: {compared: 3}}}}
  SYNC_ORDER: {valid: {given: [UPDATE_AND_CREATE_TOPIC], header: {topic: $topic}, body: {}}}
  GET_HOLDINGS: {valid: {given: [SEND_MESSAGE], header: {topic: $topic}}}
  GET_RETENTION: {valid: {given: [SEND_MESSAGE], header: {topic: $topic}}}
  PREVIEW_RETENTION: {valid: {given: [SEND_MESSAGE], header: {topic: $topic, retention: 1h}}}
  GET_DELIVERY: {valid: {given: [UPDATE_CONSUMER_OFFSET], header: {consumerGroup: $group, topic: $topic, queueId: 1, offset: 0}}}
  GET_GROUP_FACTS: {valid: {given: [UPDATE_CONSUMER_OFFSET], header: {consumerGroup: $group}}}
  REPORT_DENIALS: {valid: {body: {groups: []}}}
  GET_GROUP_HISTORY: {valid: {given: [UPDATE_CONSUMER_OFFSET], header: {consumerGroup: $group}}}
  MARK_RESENT: {valid: {given: [CONSUMER_SEND_MSG_BACK], header: {consumerGroup: $group, queueId: 0, offset: 0}}}
  MARK_DISMISSED: {valid: {given: [CONSUMER_SEND_MSG_BACK], header: {consumerGroup: $group}, body: {letters: []}}}
  GET_SUMMARY: {valid: {given: [SEND_MESSAGE], header: {topics: true, groups: false, facts: false, topic: $topic}}}
  GET_VISIBLE_NAMES: {valid: {}}
