#!/bin/bash
# Lets a release write its files: write.sh CHECKOUT FOLDER [KIND...]. See README.md.
set -u
here=$(cd "$(dirname "$0")" && pwd)
export PYTHONPATH=$(realpath "$1") PYTHONHASHSEED=0
mkdir -p "$2"
out=$(realpath "$2")
shift 2

project=$(mktemp -d)
trap 'rm -rf "$project"' EXIT
guides=$here/../../docs/guides
cp "$here"/project/*.* "$guides"/{plain_raft.py,stores/store.py,maelstrom/{ids,node}.py} "$project"
cp "$guides"/operators/{controller/*.py,kopf/database.yaml} "$project"
cd "$project"

command=(python -c 'import sys; from kactors.cli.main import main; sys.argv[0] = "kactors"; main()')
kactors() { "${command[@]}" "$@"; }
no_shrink=$(test -d "$PYTHONPATH/kactors/search" && echo --no-shrink) # not in 0.1.0

# Prints the commands for sed that rename a folder. Journals name it relative to the project.
renaming() { echo "s|$(realpath --relative-to=. "$1" | sed 's/[.]/[.]/g')|..$2|g; s|$1|$2|g"; }

# Copies the first of some files under a name, with /project for the temporary folder.
keep() {
    sed -e "s|$project|/project|g" -e "$(renaming "$PYTHONPATH" /kactors)" \
        -e "$(renaming "$(python -c 'import sys; print(sys.prefix)')" /venv)" \
        -e "$(renaming "$(python -c 'import sys; print(sys.base_prefix)')" /python)" "$2" >kept &&
        mv kept "$out/$1"
    rm -rf replays .kactors "$2"
}
archive() { tar --create --xz --owner=0 --group=0 --numeric-owner --file "$out/$1.tar.xz" "$@"; }

write_scenario() { kactors run one_pod.py; keep scenario.py replays/*.py; }
write_yaml() { kactors run one-pod.yaml; keep scenario.yaml replays/*.yaml; }
write_module() { kactors run one_pod:SCENARIO; keep module.py replays/*.py; }
write_shrink() { kactors shrink one_pod.py --runs 2 --out small.py; keep shrink.py small.py; }
write_hunt() { kactors hunt stormy.py --seeds 0:1 --jobs 1 $no_shrink --replays replays; keep hunt.py replays/*.py; }
write_corpus() { kactors corpus --only k8s#24597 --jobs 1 $no_shrink --replays replays; keep corpus.py replays/*.py; }
write_perturb() {
    kactors perturb --samples database.yaml --program "python polling_operator.py" \
        --workload orders-create --fault crash --jobs 1 --runs 2 --json operator.json --resume journal
    keep perturb.py replays/*.py
    keep operator.json operator.json
    keep perturb.journal journal
}
write_marked() { pytest -q test_task_controller.py; keep marked.json .kactors/*.json; }
write_sweep() { pytest -q failing_tests.py -k read; keep sweep.json .kactors/*.json; }
write_simulate() { pytest -q failing_tests.py -k sleep; keep simulate.json .kactors/*.json; }
write_subject() {
    kactors hunt numbers_hunt.py --runs 3 --jobs 1 --resume journal
    keep subject.json replays/*.json
    keep subject.journal journal
}
write_raft() {
    kactors raft hunt --implementation forgetful_raft:Raft --runs 30 --jobs 1 --no-shrink
    keep raft.json replays/*.json
}
write_mutant() { kactors mutants --only vote-forgotten-at-restart --tries 1 --jobs 1; keep mutant.json replays/*.json; }
write_store() { kactors store memory_store.py --fault bounce --runs 3 --jobs 1 --no-shrink; keep store.json replays/*.json; }
write_maelstrom() {
    kactors maelstrom -w unique-ids --bin ./ids.py --node-count 1 --rate 20 --time-limit 10 \
        --nemesis-interval 1 --fault clock-back --runs 10 --jobs 1 --no-shrink
    keep maelstrom.json replays/*.json
}
write_plans() { python plans.py "$out"; }
write_chart() { kactors run web.yaml --event drain --event upgrade --json chart.json; keep chart.json chart.json; }
write_bench() { kactors bench scheduler --nodes 5 --pods 20 --json bench.json; keep bench.json bench.json; }
write_trace() {
    kactors bench scheduler --trace jobs.csv --nodes 1 --node-size cpu=8,memory=8Gi --json trace.json
    keep trace.json trace.json
}
write_replicas() { python replicas.py replicas && archive replicas; }
write_entities() { python accounts.py entities entities.backup && archive entities && cp entities.backup "$out"; }

write_play() {
    "${command[@]}" play start --masters 1 --nodes 2 --stopped --data play &
    until kactors play status --data play; do sleep 1; done
    kubectl --kubeconfig play/kubeconfig create configmap played --from-literal key=value
    kactors play fault 'Isolate("n1")' --for 3s --data play
    kactors play forward 5s --data play
    kactors play save played.py --data play
    kill $! && wait
    keep play.py played.py
}

write_etcd() {
    "${command[@]}" etcd --name a --data-dir etcd --initial-cluster a=127.0.0.1:23791 --insecure --snapshot-count 5 &
    etcdctl() { kactors etcdctl --endpoints a=127.0.0.1:23791 --insecure --timeout 30 "$@"; }
    for number in 1 2 3 4 5 6; do etcdctl put "key$number" "value$number"; done
    etcdctl del key2
    etcdctl snapshot save etcd.snapshot
    kill $! && wait
    archive etcd etcd.snapshot
}

write_up() {
    "${command[@]}" up --masters 1 --nodes 1 --data up &
    until kactors apply --data up -f web.yaml; do sleep 2; done
    until kactors get pods --data up | grep Running; do sleep 2; done
    kill $! && wait
    rm -r up/logs
    archive up
}

for kind in ${@:-$(compgen -A function write_ | cut -d_ -f2)}; do "write_$kind"; done
