#!/bin/bash
# The first process of a worker node, in new PID, mount, cgroup, UTS and IPC namespaces.
set -eu
name=$1 work=$2 address=$3 zone=$4
disk=$work/$name
[ $$ = 1 ] || { echo "not the first process of a PID namespace" >&2; exit 2; }
hostname "$name"

# The node sees only its own cgroups, and cannot write to /sys.
controllers=$(cut -d: -f2 /proc/self/cgroup)
umount -l /sys
mount -t sysfs -o ro sysfs /sys
mount -t tmpfs tmpfs /sys/fs/cgroup
for controller in $controllers; do
  mkdir "/sys/fs/cgroup/${controller#name=}"
  mount -t cgroup -o "${controller/#name=/none,name=}" cgroup "/sys/fs/cgroup/${controller#name=}"
done

mount -t tmpfs -o mode=755 tmpfs /run
mkdir -p /run/masks /run/tmp "$disk"/{lib,log}
mount --bind "$disk/lib" /var/lib
mount --bind "$disk/log" /var/log
export TMPDIR=/run/tmp

# /proc/sys is read-only, except for the node's own network. The kubelet finds the values that it
# wants in plain files, and has protectKernelDefaults, with which it would fail instead of writing.
mount --bind /proc/sys /proc/sys
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,ro /proc/sys
mask() { echo "$2" >"/run/masks/${1//\//.}"; mount --bind "/run/masks/${1//\//.}" "/proc/sys/$1"; }
mask vm/overcommit_memory 1
mask vm/panic_on_oom 0
mask kernel/panic 10
mask kernel/panic_on_oops 1
mask kernel/keys/root_maxkeys 1000000
mask kernel/keys/root_maxbytes 25000000
mask kernel/random/boot_id "$(cat /proc/sys/kernel/random/uuid)"
[ ! -w /proc/sys/vm/swappiness ] || { echo "/proc/sys is still writable" >&2; exit 2; }
mount --bind /dev/null /dev/kmsg
mount --make-rshared /
echo 1 >/proc/sys/net/ipv4/ip_forward

# Restarts a program one second after its end, but not while a fault keeps it stopped.
keep() {
  while :; do
    while [ -e "$disk/$1.stopped" ]; do sleep 0.2; done
    "$@" >>"$work/$name-$1.log" 2>&1 || true
    sleep 1
  done
}
keep containerd --config "$work/$name.toml" &
until [ -S /run/containerd/containerd.sock ]; do sleep 0.05; done
if [ ! -e "$disk/imported" ]; then
  ctr -n k8s.io images import "$work/images.tar"
  touch "$disk/imported"
fi
keep kubelet --config "$work/kubelet.json" --kubeconfig "$work/$name.kubeconfig" \
  --node-ip "$address" --node-labels "topology.kubernetes.io/zone=$zone" &
# With these zeros kube-proxy sets no limits of conntrack, which belong to the whole machine.
keep kube-proxy --kubeconfig "$work/kube-proxy.kubeconfig" --proxy-mode iptables \
  --cluster-cidr 10.0.0.0/16 --oom-score-adj 0 --conntrack-max-per-core 0 \
  --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0 &
wait
