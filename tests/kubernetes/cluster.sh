#!/bin/bash
# A Kubernetes with one machine, for tests. It needs root, Debian 12 and cgroups of version 1.
#
#   cluster.sh fetch TOOLS PYTHON    unpack all programs into the folder TOOLS; needs micromamba
#   cluster.sh run TOOLS STATE       run until SIGTERM; the file STATE/ready says when it is up
#   cluster.sh build STATE TAG DIR   inside: build an image, and give it to the machine
#
# The cluster has namespaces of its own, and cgroups below those of the caller. It has no route to
# the outside, and writes only to STATE. There is no kube-proxy, so only names of pods can be dialled.
set -euo pipefail
SELF=$(realpath "$0")
CONTROLLERS=(blkio cpu cpuacct cpuset devices freezer memory pids systemd)
HOST=10.77.0.1

# Unpack Debian's packages into a folder, with all dependencies that a status file of dpkg lacks.
unpack() {
    local folder=$1 status=$2 package
    mkdir -p "$folder.debs/partial"
    apt-get install --quiet=2 --download-only --reinstall --no-install-recommends -o Debug::NoLocking=1 \
        -o Dir::State::status="$status" -o Dir::Cache::archives="$folder.debs" \
        -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= "${@:3}"
    for package in "$folder.debs"/*.deb; do dpkg-deb --extract "$package" "$folder"; done
    rm -r "$folder.debs"
}

fetch() {
    local tools python=$2 needs
    tools=$(realpath -m "$1")
    micromamba create --quiet --yes --prefix "$tools/conda" --channel conda-forge \
        kubernetes-server=1.34 kubernetes-client=1.34 etcd coredns
    unpack "$tools/debian" /var/lib/dpkg/status containerd runc containernetworking-plugins buildah
    cp -a "$tools/debian/lib" "$tools/debian/usr"

    # No registry is in reach, so this stands in for the image of Python.
    local image=$tools/image
    unpack "$image" /dev/null libstdc++6 coreutils dash
    # Debian's Python is too old. The image gets the version that runs the tests.
    "$python" -c 'import sys; print("%d.%d" % sys.version_info[:2])' > "$tools/version"
    micromamba create --quiet --yes --prefix "$image/usr/local" --relocate-prefix /usr/local \
        --always-copy --channel conda-forge "python=$(cat "$tools/version")" pip
    mkdir -p "$image"/{dev,proc,sys,root,wheels}
    mkdir -p -m 1777 "$image/tmp"
    echo root:x:0:0::/root:/bin/sh > "$image/etc/passwd"
    printf '[global]\nno-index = true\nfind-links = /wheels\n' > "$image/etc/pip.conf"
    "$python" -m compileall -q -f -s "$image" -p / "$image/usr/local/lib/python$(cat "$tools/version")"
    mapfile -t needs < <("$python" -c 'from bloomish.runtime.operate.export.wheel import requirements
print(*requirements(), sep="\n")')
    "$python" -m pip wheel --quiet --wheel-dir "$image/wheels" "${needs[@]}"
    touch "$tools/complete"
}

run() {
    TOOLS=$(realpath "$1") STATE=$(realpath "$2") groups=() machine=
    trap stop EXIT
    trap exit TERM INT
    local controller parent
    for controller in "${CONTROLLERS[@]}"; do
        parent=/sys/fs/cgroup/$controller$(sed -nE "s/^[0-9]+:(name=)?$controller://p" /proc/self/cgroup)
        mkdir "$parent/bloomish-$$"
        groups+=("$parent/bloomish-$$")
        if [ "$controller" = cpuset ]; then cp "$parent"/cpuset.{cpus,mems} "$parent/bloomish-$$"; fi
    done
    (
        for group in "${groups[@]}"; do echo $BASHPID > "$group/cgroup.procs"; done
        exec env -i TOOLS="$TOOLS" STATE="$STATE" HOME="$STATE" KUBECONFIG="$STATE/kubeconfig" \
            PATH="$TOOLS/conda/bin:$TOOLS/debian/usr/bin:$TOOLS/debian/usr/sbin:/usr/sbin:/usr/bin" \
            unshare --net --mount --uts --ipc --cgroup --pid --fork --kill-child --mount-proc "$SELF" boot
    ) &
    machine=$!
    wait $machine
}

# All processes, mounts and links of the namespaces end with their first process.
stop() {
    local group
    if [ -n "$machine" ]; then kill -KILL "$machine" 2> /dev/null || true; fi
    for group in "${groups[@]}"; do retry find "$group" -depth -type d -exec rmdir {} +; done
}

retry() {
    local end=$((SECONDS + 300))
    until "$@" > /dev/null 2>&1; do
        ((SECONDS < end)) || { "$@"; return; }
        sleep 1
    done
}

boot() {
    cd "$STATE"
    isolate
    configure
    daemon etcd --data-dir etcd --unsafe-no-fsync
    daemon containerd --config containerd.toml
    daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir pki --token-auth-file users.csv \
        --bind-address $HOST --advertise-address $HOST --kubelet-preferred-address-types InternalIP \
        --service-cluster-ip-range 10.78.0.0/24 --service-account-issuer tests \
        --service-account-key-file accounts.key --service-account-signing-key-file accounts.key
    base_image
    retry kubectl get --raw /readyz
    local alone=(--kubeconfig kubeconfig --leader-elect=false --secure-port 0)
    daemon kube-controller-manager "${alone[@]}" --flex-volume-plugin-dir "$STATE/plugins" \
        --service-account-private-key-file accounts.key
    daemon kube-scheduler "${alone[@]}"
    daemon kubelet --kubeconfig kubeconfig --config kubelet.yaml --node-ip $HOST
    daemon coredns -conf Corefile
    volumes | kubectl create --filename -
    retry kubectl wait --for condition=Ready node/machine
    retry kubectl get serviceaccount default
    touch ready
    while sleep 3600; do :; done
}

daemon() { "$@" > "$STATE/$1.log" 2>&1 & }

# Give the daemons private copies of all that they would change on the real machine.
isolate() {
    local one libraries=lib/x86_64-linux-gnu
    hostname machine
    ip link set lo up
    ip link add pods address 02:00:00:00:00:01 type bridge
    ip address add $HOST/24 dev pods
    ip link set pods up

    mkdir lib log etc etc.work settings
    mount --no-mtab --types tmpfs none /run
    mount --bind lib /var/lib
    mount --bind log /var/log
    mount --types overlay --options "lowerdir=/etc,upperdir=$STATE/etc,workdir=$STATE/etc.work" none /etc
    mount --types overlay --options "lowerdir=/usr/$libraries:$TOOLS/debian/usr/$libraries" none /usr/$libraries
    mount --types sysfs --options ro none /sys
    mount --types tmpfs none /sys/fs/cgroup
    for one in "${CONTROLLERS[@]}"; do
        mount --mkdir --types cgroup --options "${one/systemd/none,name=systemd}" none "/sys/fs/cgroup/$one"
    done
    for one in fs kernel vm; do mount --bind --options ro /proc/sys/$one /proc/sys/$one; done
    for one in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do  # what the kubelet expects
        echo "${one#*=}" > "settings/${one//\//.}"
        mount --bind "settings/${one//\//.}" "/proc/sys/${one%=*}"
    done
    mount --make-rshared /
}

configure() {
    local token
    token=$(openssl rand -hex 16)
    openssl genrsa -out accounts.key
    echo "$token,tests,tests,system:masters" > users.csv
    rm -f /etc/resolv.conf
    echo "nameserver $HOST" > /etc/resolv.conf
    mkdir -p /etc/containers /etc/cni/net.d
    echo '{"default": [{"type": "insecureAcceptAnything"}]}' > /etc/containers/policy.json
    cat > /etc/cni/net.d/0-pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [
  {"type": "bridge", "bridge": "pods", "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "${HOST%.*}.0/24"}}]}
END
    cat > kubeconfig <<END
apiVersion: v1
kind: Config
current-context: tests
contexts: [{name: tests, context: {cluster: tests, user: tests}}]
clusters: [{name: tests, cluster: {server: "https://$HOST:6443", certificate-authority: $STATE/pki/apiserver.crt}}]
users: [{name: tests, user: {token: "$token"}}]
END
    cat > containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]  # it writes to /opt
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/sandbox:1"
disable_apparmor = true
restrict_oom_score_adj = true
cni.bin_dir = "$TOOLS/debian/usr/lib/cni"
END
    cat > kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
address: $HOST
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
clusterDNS: [$HOST]
clusterDomain: cluster.local
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
evictionHard: {memory.available: 100Mi}
failSwapOn: false
imageGCHighThresholdPercent: 100
makeIPTablesUtilChains: false
maxOpenFiles: 10000
oomScoreAdj: 0
protectKernelDefaults: true
resolvConf: ""
syncFrequency: 20s
volumePluginDir: $STATE/plugins
END
    printf '.:53 {\n bind %s\n kubernetes cluster.local {\n  kubeconfig %s tests\n }\n}\n' $HOST "$KUBECONFIG" > Corefile
}

volumes() {
    local number
    cat <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: folders, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
    for number in {1..24}; do
        mkdir -p "volumes/$number/lost+found"
        cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: folder-$number}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 30Gi}
  storageClassName: folders
  local: {path: $STATE/volumes/$number}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}]}}
END
    done
}

images() { BUILDAH_ISOLATION=chroot TMPDIR=/var/lib buildah --storage-driver overlay "$@"; }

base_image() {
    local draft name
    name=python:$(cat "$TOOLS/version")-slim
    draft=$(images from scratch)
    images copy --quiet "$draft" "$TOOLS/image" /
    images config --env PATH=/usr/local/bin:/usr/bin:/bin "$draft"
    images commit --quiet --rm "$draft" "docker.io/library/$name"
    mkdir sandbox
    printf 'FROM %s\nENTRYPOINT ["sleep", "infinity"]\n' "$name" > sandbox/Dockerfile
    build "$STATE" sandbox:1 sandbox
}

build() {
    local archive=$1/image.tar name=docker.io/library/$2
    images build --pull-never --ulimit nofile=1024:1024 --ulimit nproc=4096:4096 --tag "$name" "$3"
    images push --quiet "$name" "docker-archive:$archive:$name"
    retry ctr version
    ctr --namespace k8s.io images import "$archive"
    rm "$archive"
}

case ${1:-} in
    fetch | run | boot | build) "$@" ;;
    *) sed -n '2,9s/^# \?//p' "$SELF"; exit 2 ;;
esac
