#!/usr/bin/env bash
# Measures the control plane of Kubernetes and that of kactors, in alternating order, with the same
# command: `kactors bench scheduler --kubeconfig`. Both listen on 127.0.0.1 only, serve HTTPS with
# their default admission plugins, sync to the same disk, and have no controller manager.
#
# Usage: control_planes.sh [NODES [PODS [PAIRS [OTHER]]]]
# OTHER is another kactors executable, such as an earlier release, which is measured as a third side.
# Needs kactors, etcd, kube-apiserver, kube-scheduler, openssl, curl and python3 on PATH.
# The data go into a new folder below $TMPDIR, which should be on a real disk.
set -euo pipefail
nodes=${1:-5000} pods=${2:-10000} pairs=${3:-1} other=${4:-}
for number in "$nodes" "$pods" "$pairs"; do
  [[ $number =~ ^[1-9][0-9]*$ ]] || { echo "NODES, PODS and PAIRS are numbers from 1, not '$number'" >&2; exit 2; }
done
for program in kactors ${other:+"$other"} etcd kube-apiserver kube-scheduler openssl curl python3; do
  command -v "$program" >/dev/null || { echo "$program is not on PATH" >&2; exit 2; }
done
work=$(mktemp -d)
started=()

start() { # NAME COMMAND...
  "${@:2}" >"$work/$1.log" 2>&1 &
  started=("$!" "${started[@]}")
}

stop() {
  local pid
  for pid in "${started[@]}"; do
    kill "$pid" 2>/dev/null || continue
    for _ in {1..25}; do kill -0 "$pid" 2>/dev/null && sleep 0.2 || break; done
    kill -9 "$pid" 2>/dev/null || true
    wait "$pid" 2>/dev/null || true
  done
  started=()
}
trap 'stop; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

await() { # NAME COMMAND...
  for _ in {1..240}; do "${@:2}" >/dev/null 2>&1 && return || sleep 0.5; done
  echo "$1 is not ready:" >&2
  tail -n 5 "$work/$1.log" >&2
  exit 1
}

write_kubeconfig() { # FILE PORT TOKEN
  cat >"$1" <<YAML
apiVersion: v1
kind: Config
current-context: local
clusters: [{name: local, cluster: {server: "https://127.0.0.1:$2", certificate-authority: tls.crt}}]
users: [{name: local, user: {token: "$3"}}]
contexts: [{name: local, context: {cluster: local, user: local}}]
YAML
}

start_kubernetes() {
  local client peer port admin scheduler
  read -r client peer port < <(python3 -c 'import socket
sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(3)]
print(*(server.getsockname()[1] for server in sockets))')
  client=http://127.0.0.1:$client peer=http://127.0.0.1:$peer
  admin=$(openssl rand -hex 16) scheduler=$(openssl rand -hex 16)
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=bench \
    -addext subjectAltName=IP:127.0.0.1 -keyout "$work/tls.key" -out "$work/tls.crt" 2>/dev/null
  openssl genrsa -out "$work/accounts.key" 2048 2>/dev/null
  printf '%s\n' "$admin,admin,1,system:masters" "$scheduler,system:kube-scheduler,2" >"$work/tokens.csv"
  write_kubeconfig "$work/kubeconfig" "$port" "$admin"
  write_kubeconfig "$work/scheduler.kubeconfig" "$port" "$scheduler"
  start etcd etcd --data-dir "$work/data" --listen-client-urls "$client" --advertise-client-urls "$client" \
    --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer"
  await etcd curl -fs --noproxy '*' "$client/health"
  start apiserver kube-apiserver --etcd-servers "$client" --bind-address 127.0.0.1 \
    --advertise-address 127.0.0.1 --secure-port "$port" --endpoint-reconciler-type none \
    --cert-dir "$work" --tls-cert-file "$work/tls.crt" --tls-private-key-file "$work/tls.key" \
    --token-auth-file "$work/tokens.csv" --authorization-mode Node,RBAC \
    --service-cluster-ip-range 10.96.0.0/16 --service-account-issuer "https://127.0.0.1:$port" \
    --service-account-key-file "$work/accounts.key" --service-account-signing-key-file "$work/accounts.key"
  await apiserver curl -fs --noproxy '*' --cacert "$work/tls.crt" -H "Authorization: Bearer $admin" \
    "https://127.0.0.1:$port/readyz"
  start scheduler kube-scheduler --kubeconfig "$work/scheduler.kubeconfig" --secure-port 0 \
    --kube-api-qps 5000 --kube-api-burst 5000
}

start_kactors() { # EXECUTABLE
  start kactors "$1" up --data "$work/data" --masters 1 --nodes 0 --without kube-controller-manager \
    --set client.qps=5000 --set client.burst=5000
  await kactors grep -q '^ready after' "$work/kactors.log"
}

measure() { # SIDE PAIR
  local kubeconfig=$work/data/kubeconfig
  echo "pair $2 of $pairs: $1"
  case $1 in
    Kubernetes) start_kubernetes; kubeconfig=$work/kubeconfig ;;
    kactors) start_kactors kactors ;;
    other) start_kactors "$other" ;;
  esac
  kactors bench scheduler --nodes "$nodes" --pods "$pods" --kubeconfig "$kubeconfig" --yes \
    "${started[@]/#/--pid=}" --json "$work/$1-$2.json"
  stop
  rm -rf "$work/data" "$work"/*.log
}

echo "$(kube-apiserver --version), $(etcd --version | sed -n 1p), $(nproc) cores"
sides=(Kubernetes kactors ${other:+other})
for ((pair = 1; pair <= pairs; pair++)); do
  # Each pair begins with another side, so that a drift of the machine favours none.
  for turn in "${!sides[@]}"; do measure "${sides[(pair - 1 + turn) % ${#sides[@]}]}" "$pair"; done
done

python3 - "$work" "$pairs" "${sides[@]}" <<'PYTHON'
import json, pathlib, statistics, sys

work, pairs, real, *ours = sys.argv[1:]


def figure(side, pair, metric, key):
    items = json.loads(pathlib.Path(work, f"{side}-{pair}.json").read_text())["dataItems"]
    return next(item["data"][key] for item in items if item["labels"]["Metric"] == metric)


for label, metric, key in (
    ("pods per second", "SchedulingThroughputOverall", "Average"),
    ("the same until the last Event", "SchedulingThroughputWithEvents", "Average"),
    ("Events", "Events", "Count"),
    ("CPU seconds of the control plane", "CPUTime", "ControlPlane"),
    ("CPU seconds of the meter", "CPUTime", "Meter"),
):
    rows = {}
    for pair in range(1, int(pairs) + 1):
        base, *values = (figure(side, pair, metric, key) for side in (real, *ours))
        rows[f"pair {pair}"] = [base, *(cell for value in values for cell in (value, value / base))]
    rows["median"] = [statistics.median(column) for column in zip(*rows.values())]
    print(f"\n{label:34}{real:>12}" + "".join(f"{side:>12}{'ratio':>12}" for side in ours))
    for name, row in rows.items():
        print(f"  {name:32}" + "".join(f"{cell:12,.2f}" for cell in row))
PYTHON
