# Uses three nodes through the JSON gateway, with curl and jq.
set -euo pipefail
a=$1 b=$2 c=$3

# post NODE PATH BODY; the body is jq's, where e encodes bytes.
post() { jq -nc "def e: @base64; $3" | curl -sSN "http://$1/v3/$2" --data-binary @- "${@:4}"; }

# holds CONDITION, of the next line of the input; d decodes bytes.
holds() {
  read -r line
  jq -e "def d: @base64d; $1" <<<"$line" >/dev/null || { echo "not $1: ${line:0:500}"; exit 1; }
}

# expect NODE PATH BODY CONDITION
expect() { holds "$4" <<<"$(post "$1" "$2" "$3")"; }

curl -fsS "http://$a/version" | jq -c . | holds '.etcdserver | startswith("3.7.")'
curl -fsS "http://$a/health" | jq -c . | holds '.health == "true"'

# Keys. curl asks before it sends a large body: "Expect: 100-continue".
expect $a kv/put '{key: "k"|e, value: "one"|e}' '.header.revision == "2"'
expect $b kv/put '{key: "k"|e, value: ("x" * 1000000)|e, prev_kv: true}' '.prev_kv.value|d == "one"'
expect $c kv/range '{key: "k"|e}' '.count == "1" and (.kvs[0].value|d|length) == 1000000'
expect $c kv/range '{key: "k"|e, revision: 2}' '.kvs[0].value|d == "one"'
expect $a kv/deleterange '{key: "k"|e, range_end: "l"|e}' '.deleted == "1"'
expect $b kv/range '{key: "k"|e}' 'keys == ["header"]'
post $a kv/put '{}' -w '{"status": %{http_code}}' | jq -sc add |
  holds '.status == 400 and .code == 3 and .message == "etcdserver: key is not provided"'

# Transactions
create='{compare: [{key: "t"|e, target: "CREATE", createRevision: "0"}],
         success: [{requestPut: {key: "t"|e, value: "1"|e}}], failure: [{requestRange: {key: "t"|e}}]}'
expect $a kv/txn "$create" '.succeeded'
expect $b kv/txn "$create" '.succeeded == null and (.responses[0].response_range.kvs[0].value|d) == "1"'

# Watches. The streams of this script end with the nodes.
exec 3< <(post $c watch '{create_request: {key: "t"|e, start_revision: 5, prev_kv: true}}' 2>/dev/null)
holds '.result.created' <&3
holds '.result.events[0].kv.value|d == "1"' <&3
expect $a kv/deleterange '{key: "t"|e}' '.deleted == "1"'
holds '.result.events[0] | .type == "DELETE" and (.prev_kv.value|d) == "1"' <&3
expect $a kv/compaction '{revision: 5}' '.header'
expect $a kv/range '{key: "k"|e, revision: 2}' '.code == 11'

# Leases
expect $a lease/grant '{TTL: 60, ID: 7}' '.ID == "7" and .TTL == "60"'
expect $b kv/put '{key: "l"|e, lease: 7}' '.header'
expect $c lease/keepalive '{ID: 7}' '.result.TTL == "60"'
expect $b lease/timetolive '{ID: 7, keys: true}' '.keys | map(d) == ["l"]'
expect $b lease/leases '{}' '.leases == [{ID: "7"}]'

# Locks
expect $a lock/lock '{name: "lock"|e, lease: 7}' '.key|d == "lock/7"'
exec 4< <(post $b lock/lock '{name: "lock"|e}' -w '\n')
expect $c lock/unlock '{key: "lock/7"|e}' '.header'
holds '.key|d | startswith("lock/")' <&4

# Elections
leader=$(post $a election/campaign '{name: "e"|e, lease: 7, value: "a"|e}' | jq -c .leader)
exec 5< <(post $b election/observe '{name: "e"|e}' 2>/dev/null)
holds '.result.kv.value|d == "a"' <&5
expect $c election/proclaim "{leader: $leader, value: \"b\"|e}" '.header'
holds '.result.kv.value|d == "b"' <&5
expect $a election/resign "{leader: $leader}" '.header'
expect $b election/leader '{name: "e"|e}' '.message == "election: no leader"'
expect $a lease/revoke '{ID: 7}' '.header'
expect $c kv/range '{key: "l"|e}' '.kvs == null'

# Maintenance
expect $a cluster/member/list '{}' '[.members[].name] | sort == ["n1", "n2", "n3"]'
expect $a maintenance/status '{}' '.dbSize | tonumber > 0'
expect $a maintenance/alarm '{action: "GET"}' '.alarms == null'
expect $a maintenance/defragment '{}' '.code == null'
expect $a maintenance/hashkv '{}' '.hash > 0 and .compact_revision == "5"'
post $a maintenance/snapshot '{}' | jq -r .result.blob | base64 -d | wc -c | holds '. % 512 == 32'
