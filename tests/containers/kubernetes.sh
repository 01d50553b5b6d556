#!/bin/bash
# kubernetes.sh LOGS: starts a one-node Kubernetes in the sandbox that it runs in, and returns once that is ready.
# The daemons keep running and write their logs to the folder LOGS.
set -euo pipefail

LOGS=$1
NODE=sandbox
ADDRESS=10.99.0.1
PODS=10.244.0.0/24
SERVICES=10.96.0.0/16
PKI=/state/pki
VOLUMES=40

start() { setsid --fork sh -c '"$@"; echo "$1" >>/state/exited' sh "$@" >"$LOGS/$1.log" 2>&1 </dev/null; }

wait_for() {
    until $1 >/dev/null 2>&1; do
        if [ -e /state/exited ] || [ $SECONDS -gt 600 ]; then
            echo "Gave up waiting for: $1" >&2
            tail -n 3 "$LOGS"/*.log /state/exited >&2
            exit 1
        fi
        sleep 0.5
    done
}

# The node's address is on a bridge without ports, so nothing leads out of the sandbox.
set_up_network() {
    ip link add host0 up type bridge
    ip address add $ADDRESS/24 dev host0
    # A packet to a Service needs a route before kube-proxy's rules translate its address.
    ip route add $SERVICES dev host0
    sysctl -qw net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
    echo "nameserver $ADDRESS" >/etc/resolv.conf
}

# The kubelet exits unless these machine-wide settings have its values. They are read-only in the sandbox, so
# it reads them from plain files, and the machine's own settings stay as they are.
mask_kernel_settings() {
    for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
        file=$(mktemp)
        echo "${setting#*=}" >"$file"
        mount --bind "$file" "/proc/sys/${setting%=*}"
    done
}

start_containerd() {
    mkdir cni
    cat >cni/pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [
  {"type": "bridge", "bridge": "cni0", "isDefaultGateway": true, "hairpinMode": true,
   "ipam": {"type": "host-local", "dataDir": "/state/ipam", "ranges": [[{"subnet": "$PODS"}]]}}]}
END
    cat >containerd.toml <<END
version = 2
root = "/state/containerd"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:test"
  restrict_oom_score_adj = true
  disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".cni]
  bin_dir = "/usr/lib/cni"
  conf_dir = "/state/cni"
END
    start containerd --config containerd.toml
}

# kubeadm only writes certificates and kubeconfig files. Given a version, it does not look one up.
make_credentials() {
    cat >kubeadm.yaml <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: $ADDRESS}
nodeRegistration: {name: $NODE, criSocket: "unix:///run/containerd/containerd.sock"}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $(kubeadm version --output short | grep -o '^v[0-9.]*')
certificatesDir: $PKI
encryptionAlgorithm: ECDSA-P256
networking: {serviceSubnet: $SERVICES}
END
    kubeadm init phase certs all --config kubeadm.yaml
    kubeadm init phase kubeconfig all --config kubeadm.yaml --kubeconfig-dir /state
    install -D -m 600 super-admin.conf ~/.kube/config
}

start_control_plane() {
    start etcd --data-dir etcd --unsafe-no-fsync --log-level warn
    # PodTopologyLabelsAdmission copies a node's zone label to its pods. It is on by default from 1.35.
    start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $ADDRESS --bind-address $ADDRESS \
        --service-cluster-ip-range $SERVICES --authorization-mode Node,RBAC --client-ca-file $PKI/ca.crt \
        --tls-cert-file $PKI/apiserver.crt --tls-private-key-file $PKI/apiserver.key \
        --kubelet-client-certificate $PKI/apiserver-kubelet-client.crt \
        --kubelet-client-key $PKI/apiserver-kubelet-client.key --kubelet-preferred-address-types InternalIP \
        --service-account-issuer https://kubernetes.default.svc.cluster.local \
        --service-account-key-file $PKI/sa.pub --service-account-signing-key-file $PKI/sa.key \
        --feature-gates PodTopologyLabelsAdmission=true
    wait_for "kubectl get --raw /readyz"
    kubectl create clusterrolebinding kubelet-api --clusterrole system:kubelet-api-admin \
        --user kube-apiserver-kubelet-client
    start kube-controller-manager --kubeconfig super-admin.conf --leader-elect=false --secure-port 0 \
        --service-account-private-key-file $PKI/sa.key --root-ca-file $PKI/ca.crt --kube-api-qps 200
    start kube-scheduler --kubeconfig scheduler.conf --leader-elect=false --secure-port 0
}

start_node() {
    cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {x509: {clientCAFile: $PKI/ca.crt}}
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
protectKernelDefaults: true
oomScoreAdj: 0
clusterDNS: [$ADDRESS]
clusterDomain: cluster.local
resolvConf: ""
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi}
END
    # The kubelet must be able to open the kernel's log, which the sandbox does not have.
    ln -s null /dev/kmsg
    start kubelet --config kubelet.yaml --kubeconfig kubelet.conf --root-dir /state/kubelet \
        --cert-dir /state/kubelet/pki --node-ip $ADDRESS --node-labels topology.kubernetes.io/zone=zone-a
    # The zeros keep kube-proxy from changing machine-wide settings.
    start kube-proxy --kubeconfig super-admin.conf --proxy-mode iptables --cluster-cidr $PODS --oom-score-adj 0 \
        --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
}

# Answers are cached as in a real cluster, so pods see stale addresses, but for 5 s instead of 30 s.
start_dns() {
    cat >Corefile <<END
cluster.local:53 {
    bind $ADDRESS
    errors
    kubernetes cluster.local {
        kubeconfig /state/super-admin.conf
    }
    cache 5
}
END
    start coredns -conf Corefile
}

# There is no provisioner, so the default storage class gets more volumes than the tests claim.
make_volumes() {
    cat <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
END
    for number in $(seq $VOLUMES); do
        mkdir -p "volumes/$number"
        cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: local-$number}
spec:
  storageClassName: local
  capacity: {storage: 100Gi}
  accessModes: [ReadWriteOnce]
  local: {path: /state/volumes/$number}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}]}}
END
    done
}

mkdir -p "$LOGS"
cd /state
set_up_network
mask_kernel_settings
start_containerd
make_credentials
start_control_plane
start_node
start_dns
make_volumes | kubectl create --filename -
wait_for "kubectl wait --for condition=Ready node/$NODE --timeout 5s"
wait_for "getent hosts kubernetes.default.svc.cluster.local"
