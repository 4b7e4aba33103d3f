# The lines of histories and adapters, and the verdicts of `check`.
. ./common

# entries JUDGE ENTRY..: a client prints these lines of a history, one after the other.
entries() {
    judge=$1
    shift
    client "judges.rule = { $judge }" "$(printf 'echo "[history] %s"; sleep 0.01\n' "$@")"
}
# judged JUDGE RIGHT WRONG ENTRY..: the history holds if it ends with the first result, and breaks with the second.
judged() {
    model=$1 right=$2 wrong=$3
    shift 3
    entries "$model" "$@" "$right" && holds
    entries "$model" "$@" "$wrong" && breaks rule
}
judged 'model = "linearizable", initial_value = 0, in = "one"' 'c ok 8' 'c ok 9' \
    'a cas 0 8 x' 'a ok' 'b cas 0 9 x' 'b ok false' 'c read - x'
judged 'model = "linearizable"' 'd ok' 'd ok 8' 'a write 8 x' 'a ok' 'b delete - x' 'b ok' 'c write 1 x' 'c info' 'd read - x'
judged 'model = "set"' 'b ok 7' 'b ok' 'a add 7 x' 'a ok' 'b read - x'
judged 'model = "counter"' 'b ok 7' 'b ok 8' 'a add 7 x' 'a ok' 'b read - x'
judged 'model = "queue"' 'c ok 8' 'c ok' 'a enqueue 7 x' 'a ok' 'a enqueue 8 x' 'a ok' 'b dequeue - x' 'b ok 7' 'c drain - x'
judged 'model = "unique-ids"' 'b ok 2' 'b ok 1' 'a generate' 'a ok 1' 'b generate'
judged 'model = "bank", total_amount = 10, allow_negative_balances = true' 'b ok -1 11' 'b ok 5 6' 'a transfer 0 1 6' 'a ok' 'b read'
judged 'model = "fenced-lock"' 'b ok 6' 'b ok 4' 'a acquire - x' 'a ok 5' 'a write 5 x' 'a ok' 'a release - x' 'a ok' 'b acquire - x'
judged 'model = "stream"' 'b ok' 'b ok 2 9' 'a send 7 x' 'a ok 1' 'b poll 0 x' 'b ok 1 7' 'b drain 1 x'
judged 'model = "serializable"' 'b ok r x [1]' 'b ok r x [2]' 'a txn append x 1' 'a ok append x 1' 'b txn r x -'
client '' 'echo "INFO:root:[history] a write 7 x"; sleep 0.01; echo "{\"msg\":\"[history] a ok\"}"; sleep 0.01
echo "time=1 msg=\"[history] b read - x\" service=shop"; sleep 0.01; echo "[history] b ok"' && breaks linearizable

# workload KEYS: the adapter is a counter, which adds `$STEP` times too much.
cat >adapter.sh <<'END'
#!/bin/sh
sum=0
while read -r line; do
    case $line in
    *'"f":"add"'*) value=${line##*'"value":'}; sum=$((sum + ${value%%[,\}]*} * STEP)); echo '{"type":"ok"}' ;;
    *'"f":"read"'*) echo "{\"type\":\"ok\",\"value\":$sum}" ;;
    *'"f":"setup"'*) echo '{"type":"ok"}' ;;
    *) echo '{"type":"fail","error":"unknown"}' ;;
    esac
done
END
workload() {
    printf '%s\n' 'faults = []' 'faults_for = "1s"' '[workload.sum]' 'command = "./adapter.sh"' 'instances = 1' \
        'operations = 20' 'timeout = "1s"' 'final_read_after = "100ms"' "$@" >one.toml
}
workload 'kind = "counter"' 'model = "counter"' 'env.STEP = 1' && holds
workload 'kind = "counter"' 'env.STEP = 1000' && breaks counter
workload 'kind = "list-append"' 'max_transaction_length = 1'
exits 1 seedfast replay one.toml 0 --verbose --kind log
prints '"f":"txn"'

# operation TYPE FUNCTION VALUE: prints an entry in Jepsen's JSON.
operation() {
    echo "{\"process\":0,\"type\":\"$1\",\"f\":\"$2\",\"key\":\"x\",\"value\":$3}"
}
{ operation invoke read null && operation ok read 1 && operation invoke write 2 && operation ok write 2; } >history.jsonl
exits 0 seedfast check history.jsonl --model linearizable --initial-value 1
prints '^HELD  '
{ operation invoke read null && operation ok read 1; } >>history.jsonl
exits 1 seedfast check history.jsonl --initial-value 1
prints '^BROKEN  ' stale
printf '%s\n' '{:process 0 :type :invoke :f :add :value 1}' '{:process 0 :type :ok :f :add :value 1}' >history.edn
exits 2 seedfast check history.edn --model set
prints '^UNCHECKED  '
