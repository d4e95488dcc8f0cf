#!/usr/bin/env bash
## The examples in the help of every command. A test runs this script against a cluster of its own.
##
## An example is a paragraph of two lines: `# ` with a caption, and the command with its subcommands first. Other
## paragraphs prepare examples and are not shown. The help of a command with subcommands shows their first examples.
## Put an example after `exit` only if this script cannot run it cheaply. There it is only parsed, and a note says
## which test runs its command.
: "${EXAMPLES_CLUSTER:?this script deletes data, and only its test runs it}"
set -euxo pipefail

## These come first in the help of `rocketmq`. The test has started its cluster in the same way.
if false; then

# Run a small cluster on this host
rocketmq up

# Run the cluster of a manifest, on free ports
rocketmq up cluster.yaml --ports free

fi

# Check that the cluster is healthy
rocketmq admin status

# Name a cluster
rocketmq context set dev --namesrv "$NAMESRV_ADDR"

# Create a topic with four queues on each broker group
rocketmq admin topic create orders --queues 4

# Send one message with a tag and a key
rocketmq admin send orders 'good morning' --tags paid --keys order-1

# Send each line of standard input as a message
seq 100 | rocketmq admin send orders

# Deliver a message in an hour
rocketmq admin send orders 'pay now' --delay 1h

# Print the ten oldest messages
rocketmq admin consume orders --from earliest --max 10

# Print the messages of the last five minutes, and exit
rocketmq admin consume orders --from 5m --no-follow

# Print the last ten messages
rocketmq admin tail orders

# Print the messages of the last five minutes
rocketmq admin tail orders --from 5m

# List the topics
rocketmq admin topic list

# Show a topic's type, queues, size, rates and readers
rocketmq admin topic describe orders

# Rank the topics
rocketmq admin topic top

# Create a topic that keeps the order of each message group
rocketmq admin topic create events --fifo

# Send in order
rocketmq admin send events paid --message-group order-1

# Give a topic eight queues
rocketmq admin topic alter orders --queues 8

# Show the brokers of a topic
rocketmq admin topic route orders

# Show the offsets of each queue
rocketmq admin topic status orders

# Show how long a topic keeps its messages
rocketmq admin topic retention orders

rocketmq admin topic create payments --queues 2 --attribute keep.order=true

# Preview more queues for a topic that keeps its order
rocketmq admin topic scale payments --queues 4 --dry-run

# Show what deleting a topic would lose
rocketmq admin topic delete orders --dry-run

# Create a consumer group that tries a message five more times
rocketmq admin group create billing --retries 5

# Change a consumer group; a misspelt name is an error
rocketmq admin group alter billing --retry-delays 10s,1m,10m

# List the consumer groups
rocketmq admin group list

# Consume 20 messages as a consumer group
rocketmq admin consume orders --consumer-group billing --from earliest --max 20

# Show the state of a consumer group, and the remedy if it is stuck
rocketmq admin group describe billing

# Rank the consumer groups
rocketmq admin group top

# Show how far a consumer group is behind
rocketmq admin group progress billing --topic orders

# Count what a consumer group would repeat if it went back two hours
rocketmq admin offset reset --consumer-group billing --topic orders --to 2h --dry-run

# Skip everything that a consumer group has not read
rocketmq admin offset reset --consumer-group billing --topic orders --to latest

# Go to an offset in one queue
rocketmq admin offset reset --consumer-group billing --topic orders --broker-group broker-0 --queue 0 --to offset:0

# Show the message that blocks a queue; without --dry-run, skip it
rocketmq admin offset skip --consumer-group billing --topic orders --queue 0 --offset 0 --dry-run

# Have a consumer group repeat the last ten messages of each queue
rocketmq admin offset reset --consumer-group billing --topic orders --to last:10

rocketmq admin group create billing-v2

# Let a new consumer group go on where the old one is
rocketmq admin offset copy billing billing-v2

# List the connected producers and consumers
rocketmq admin connections

# List the consumers of a topic
rocketmq admin connections --topic orders

# Write all topics and consumer groups as objects for the cluster shop
rocketmq admin export --name shop > objects.yaml

# Print the object of one topic
rocketmq admin export --name shop --topic orders

# Find the messages with a key
rocketmq admin message --topic orders --key order-1

# Find a key in any topic
rocketmq admin find order-1

# Search the bodies of the last hour
rocketmq admin message --topic orders --from 1h --contains morning

# List the consumer groups that have dead letters
rocketmq admin dlq list

# Show what would be resent of a consumer group's dead letters of the last day
rocketmq admin dlq resend billing --all --from 1d --dry-run

# Show which dead letters would be dismissed
rocketmq admin dlq dismiss billing --all --dry-run

# Show which dismissed letters would be open again
rocketmq admin dlq reopen billing --all --dry-run

# Show what the brokers still hold of a topic
rocketmq admin holdings orders

# Show what deleting a consumer group would lose
rocketmq admin group delete billing --dry-run

# Count the pending timer messages
rocketmq admin timer status

# List the timer messages of a topic that are due next
rocketmq admin timer list orders

handle=$(rocketmq admin send orders later --delay 2h -o json | sed -E 's/.*"recallHandle":"([^"]*)".*/\1/')

# Cancel a timer message, by the handle that `timer list` shows
rocketmq admin timer recall "$handle"

# List the transactions that no producer has decided
rocketmq admin transaction list --abandoned

# Create a parent of lite topics
rocketmq admin topic create chats --lite

rocketmq admin group create agents --lite-parent chats
rocketmq admin send chats hello --lite-topic session-1

# Count the lite topics of a parent
rocketmq admin lite summary chats

# Show one lite topic
rocketmq admin lite show chats session-1

# Print the last five messages of a lite topic
rocketmq admin lite messages chats session-1 --from last:5

# Show where a consumer group lags most
rocketmq admin lite lag agents --top 5

# Have a consumer group read a lite topic again
rocketmq admin lite reset agents session-1 --to earliest

# Show what deleting a lite topic would lose
rocketmq admin lite delete chats session-1 --dry-run

echo 'an example password' > password.txt

# Create a user
rocketmq admin user create shop --password-file password.txt

# List the users
rocketmq admin user list

# Let a user send to a topic
rocketmq admin acl set shop Topic:orders --allow Pub

# List the permissions of a user
rocketmq admin acl list shop

# Take away a user's permissions on a topic
rocketmq admin acl delete shop Topic:orders

printf 'accounts:\n- accessKey: legacy\n  secretKey: an-old-password\n  defaultTopicPerm: PUB\n' > plain_acl.yml

# Show what an import would create
rocketmq admin acl import plain_acl.yml --dry-run

# Limit the sends to a topic
rocketmq admin quota set --topic orders --send-messages-per-second 1000

# List the quotas
rocketmq admin quota list

# Show who is being throttled
rocketmq admin quota usage --throttled

# Remove the limits of a topic
rocketmq admin quota delete --topic orders

echo 'another example password' > new-password.txt

# Change a password, and accept the old one for another hour
rocketmq admin user update shop --password-file new-password.txt --overlap 1h

# Delete a user
rocketmq admin user delete shop

# Show one setting of the running brokers
rocketmq admin config get autoCreateTopicEnable

# Change it without a restart
rocketmq admin config set autoCreateTopicEnable=false

# List the brokers
rocketmq admin cluster list

# Show which controller leads
rocketmq admin controller list

# Show the configuration that the controllers share
rocketmq admin controller config

# Check every record of one broker group
rocketmq admin verify --broker-group broker-0

# List the saved tails
rocketmq admin truncated list

# Upload what the archive lacks
rocketmq admin archive flush

# Show how far back the cluster can be restored
rocketmq admin archive status

archive=file://$EXAMPLES_CLUSTER/archive

# Show what an archive holds; its URL is such as s3://backups/rocketmq
rocketmq archive list --url "$archive"

# Check every object of an archive
rocketmq archive verify --url "$archive"

# Write the manifest that restores the cluster
rocketmq archive manifest --url "$archive" > restored.yaml

# Check a manifest
rocketmq check restored.yaml

# Restore one broker group into a directory
rocketmq archive restore --url "$archive" --broker-group broker-0 --store ./store

# Count a topic's archived messages of the last two hours
rocketmq archive replay --url "$archive" --topic orders --from 2h --dry-run

# Make a replica the master
rocketmq admin switchover --broker-group broker-0

# Stop writes before a standby takes over
rocketmq admin archive seal

# Accept writes again
rocketmq admin archive unseal

# Name a cluster that needs TLS and a password, which stays in its file
rocketmq context set prod --namesrv mq.example.com:9876 --tls --access-key shop --secret-key-file password.txt

# Send the following commands to a cluster
rocketmq context use dev

# List the contexts
rocketmq context list

# Forget a cluster
rocketmq context delete prod

# List the options for the connection, TLS and credentials
rocketmq options

# Complete commands in this bash session
source <(rocketmq completions bash)

# Write the definitions into one file
rocketmq crd > crds.yaml

echo 'brokerName=broker-a' > broker.conf

# Check a configuration file, and print every key as the broker would use it
rocketmq broker --config broker.conf --print-config

## The following examples name fixed ports and large counts. Each word that is a key of `instead` is replaced, and the
## words of `more` are added. While `serves` is set, the command keeps running, and `ready` gets its first line.
unset ROCKETMQ_ACCESS_KEY ROCKETMQ_SECRET_KEY_FILE NAMESRV_ADDR
stop_servers() { for pid in $(jobs -p); do kill "$pid"; done; }
trap stop_servers EXIT
free=127.0.0.1:0
instead=("10000=10" "1000=10")
rocketmq() {
    local words=() word pair
    for word in "$@" $more; do
        for pair in "${instead[@]}"; do
            if [ "$word" = "${pair%%=*}" ]; then word=${pair#*=}; fi
        done
        words+=("$word")
    done
    if [ -z "$serves" ]; then
        command rocketmq "${words[@]}"
    else
        mkfifo "$1.out"
        (exec rocketmq "${words[@]}" > "$1.out" 2>> servers.log) &
        read -r ready < "$1.out" || { cat servers.log >&2; false; }
    fi
}
field() { sed -E "s/.*\"$1\":\"([^\"]*)\".*/\1/" <<< "$ready"; }
server="--ready-line --listen $free --http $free"
serves=1 more=$server

# Run a NameServer on port 9876
rocketmq namesrv --data ./namesrv

names=$(field address)
instead+=("127.0.0.1:9876=$names" "old-0:9876;old-1:9876=$names" "old-0:9876=$names" "new-0:9876;new-1:9876=$names")
instead+=(./store=./new-store)
more="$server --advertise 127.0.0.1 brokerName=broker-1 mappedFileSizeCommitLog=1048576 maxHashSlotNum=1000 maxIndexNum=4000"

# Run a broker that registers with a NameServer
rocketmq broker --namesrv-addr 127.0.0.1:9876 --data ./store

instead+=("127.0.0.1:10911=$(field address)" "http://127.0.0.1:5557/readyz=http://$(field health)/readyz")
more=$server

# Run a proxy on port 8081
rocketmq proxy --namesrv-addr 127.0.0.1:9876

more="--ready-line --listen $free"

# Run a console that may also change the cluster
rocketmq console --namesrv 127.0.0.1:9876 --allow-changes

more="--addr $free"

# Run the baseline on port 10921
rocketmq bench floor

instead+=("127.0.0.1:10921=$(grep -Eo '127.0.0.1:[0-9]+' <<< "$ready")")
serves='' more=''

# Wait up to 30 seconds until a broker is ready
rocketmq health http://127.0.0.1:5557/readyz --within 30

# Find out what a Java cluster needs for its migration
rocketmq migrate check --namesrv 'old-0:9876;old-1:9876'

# Write the manifests that take over from it
rocketmq migrate manifests --namesrv 'old-0:9876;old-1:9876' > cluster.yaml

# Copy the KV entries to the new NameServers
rocketmq migrate copy-kv --namesrv old-0:9876 --to 'new-0:9876;new-1:9876'

more="--namesrv $names"

# Stop expecting a broker group that was removed
rocketmq admin cluster forget --broker-group broker-1

short="--connections 2 --warmup 0s --duration 20ms"
more=$short

# Send 10,000 messages a second
rocketmq bench send 127.0.0.1:10911 --rate 10000

# Use 1,000 lite topics
rocketmq bench lite 127.0.0.1:10911 --lite-topics 1000

# Send the heartbeats of clients that the broker knows
rocketmq bench heartbeat 127.0.0.1:10911

# Send to 1,000 topics
rocketmq bench topics 127.0.0.1:10911 --topics 1000

# Query the routes of 100 topics
rocketmq bench route 127.0.0.1:9876 --topics 100 --register

more="$short --rounds 1 --drift 100"

# Compare the sends of two brokers
rocketmq bench compare send 127.0.0.1:10911 --against 127.0.0.1:10921

more="--connections 1 --warmup 0s --fill 32 --once"

# Pull as fast as possible
rocketmq bench pull 127.0.0.1:10911

more=

# Time 1,000 messages from their send to their delivery
rocketmq bench latency 127.0.0.1:10911 --count 1000

more="--delay 300ms --spread 200ms"

# Measure how late 10,000 timer messages are
rocketmq bench timer 127.0.0.1:10911 --count 10000

more="--rounds 1 --kinds connections"

# Compare the cost of 1,000 and of 10,000 waiting requests
rocketmq bench scale 127.0.0.1:10911 --count 1000

stop_servers
wait
trap - EXIT
exit

## tests/program/tls.rs runs a controller, whose peers need a fixed port.

# Run a quorum of one controller
rocketmq controller --peers n0-127.0.0.1:9878 --data ./controller

## tests/program/up/lite.rs runs this with a connected client.

# Show what a connected client subscribes to
rocketmq admin lite client agents 10.0.0.7@4711

## tests/program/admin_verbs.rs runs this with an abandoned transaction.

# Have a transaction checked again, by the ID that `transaction list` shows
rocketmq admin transaction resume "$id" --broker broker-0

## tests/program/integrity.rs runs these after a crash.

# Elect a member that has every message
rocketmq admin elect --broker-group broker-0

# Show what would be resent of a tail, by the ID that `truncated list` shows
rocketmq admin truncated resend 1 --dry-run

# Delete a tail, by the ID that `truncated list` shows
rocketmq admin truncated delete 1

## tests/program/migrate.rs runs this on a DLedger folder.

# Convert the store of a stopped DLedger leader
rocketmq migrate convert --from /home/rocketmq/store --to ./store

## The test of the manual runs this in docs/develop/traces.md, with a traced client.

# Show who sent and received a message, by the unique ID that its producer got
rocketmq admin trace "$id"

## e2e/src/suite/laptop/compose.rs runs this in a container.

# Have clients on the host reach the broker on port 32768
rocketmq admin advertise 10911=127.0.0.1:32768

## e2e/src/suite/failover/network/cases.rs runs the first two, and e2e/src/suite/lifecycle the third.

# Add a controller that is already running
rocketmq admin controller add n3=10.0.0.4:9878

# Remove a controller
rocketmq admin controller remove n3

# Forget a member whose volume is lost
rocketmq admin controller forget --broker-group broker-0 --id 2

## e2e/src/suite/migration runs these beside a Java master.

# Show how far a new broker has copied the old one
rocketmq migrate status --broker new-0:10911

# Take over, and keep the order of one topic
rocketmq migrate cutover --broker new-0:10911 --ordered-topics orders

# Give the writes back to the old master
rocketmq migrate abort --broker new-0:10911

## These fail unless messages arrive in time. e2e/benchmarks and tests/program/bench.rs run them.

# Pop and acknowledge as fast as possible
rocketmq bench pop 127.0.0.1:10911

# Measure what unacknowledged messages cost
rocketmq bench expire 127.0.0.1:10911

# Send and receive through a proxy
rocketmq bench grpc 127.0.0.1:8081

## e2e/src/kubernetes runs the operator and these commands.

# Run the operator for one namespace
rocketmq operator --watch-namespaces mq

# Show the cluster shop
kubectl rmq status shop

# Preview what applying a manifest would do
kubectl rmq plan --file cluster.yaml

# List the topics of a cluster
kubectl rmq admin shop -- topic list

# Open the console in a browser
kubectl rmq console shop

# Show the usage of each team
kubectl rmq teams shop

# List the changes that wait for a confirmation
kubectl rmq confirm --list

# Restart the members of one broker group
kubectl rmq restart shop --broker-group 0

# Make a replica the master
kubectl rmq switchover shop --broker-group 0

# Empty a broker group before removing it
kubectl rmq drain shop --broker-group 1

# Send to a drained broker group again
kubectl rmq uncordon shop --broker-group 1

# Spread the masters over the nodes
kubectl rmq rebalance shop

# Have a consumer group repeat the last two hours
kubectl rmq reset-offsets shop --consumer-group billing --topic orders --to 2h

# Stop writes before a standby takes over
kubectl rmq seal shop

# Have the standby take over
kubectl rmq promote shop-standby

# Take over one broker group, and keep the order of one topic
kubectl rmq cutover shop --broker-group broker-a --ordered-topics orders

# Write a report
kubectl rmq report shop --output report.tar.gz

## No test runs these through the plugin.

# Keep the log of one pod, and give up what only the others have
kubectl rmq elect shop --broker-group 0 --to shop-broker-0-1 --acknowledge-data-loss

# Give a replica an empty volume
kubectl rmq replace shop --pod shop-broker-0-1

# Accept writes again
kubectl rmq unseal shop

# Give the writes back to the Java master
kubectl rmq abort-cutover shop --broker-group broker-a

# Keep the operator from changing a cluster
kubectl rmq pause shop

# Let the operator change it again
kubectl rmq resume shop

# Print the last 50 lines of each master
kubectl rmq logs shop --masters --tail 50
