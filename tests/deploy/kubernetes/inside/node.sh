# Starts a cluster of one node, and PostgreSQL beside it.
set -eu
[ $$ = 1 ] || { echo "Only the virtual machine of run.py may run this." >&2; exit 1; }
NODE=10.0.0.1

start() { "$@" > "/var/log/$1.log" 2>&1 & }

retry() {
    for _ in $(seq 60); do
        "$@" > /var/log/retry.log 2>&1 && return
        sleep 2
    done
    echo "This never succeeded: $*"
    cat /var/log/retry.log
    exit 1
}

echo "Starting Linux"
# mount is setuid, and belongs to whoever made the disk.
chown 0:0 /usr/bin/mount /usr/bin/umount
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t devtmpfs devtmpfs /dev
mkdir -p /dev/shm /etc/cni/net.d /root/.kube /pki
for folder in /dev/shm /run /tmp; do mount -t tmpfs tmpfs $folder; done
mount --make-rshared /
modprobe -a overlay br_netfilter veth nf_conntrack
hostname node
ip link set lo up
ip link add cni0 type bridge
ip link set cni0 address 02:00:00:00:00:01 up
ip address add $NODE/24 dev cni0
ip route add default dev cni0
sysctl -qw net.ipv4.ip_forward=1
printf '127.0.0.1 localhost\n%s node\n' $NODE > /etc/hosts
printf 'nameserver %s\nsearch cluster.local\n' $NODE > /etc/resolv.conf
printf 'root:x:0:0::/root:/bin/sh\npostgres:x:70:70::/tmp:/bin/sh\n' > /etc/passwd
printf 'root:x:0:\npostgres:x:70:\n' > /etc/group
openssl rand -hex 16 > /etc/machine-id

# One certificate serves every server and client.
certify() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -quiet "$@"; }
certify -subj /CN=ca -keyout /pki/ca.key -out /pki/ca.crt
certify -subj /O=system:masters/CN=admin -keyout /pki/tls.key -out /pki/tls.crt -CA /pki/ca.crt -CAkey /pki/ca.key \
    -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:$NODE,DNS:postgres.db.svc
cp /pki/ca.crt postgres-ca.crt

echo "Starting PostgreSQL"
chown postgres /pki/tls.key
as_postgres() { busybox su postgres -c "PATH=$PATH $1"; }
as_postgres "initdb --no-sync --no-locale --auth-host=scram-sha-256 --auth-local=trust /tmp/db" > /var/log/initdb.log
echo "hostssl stead stead all scram-sha-256" >> /tmp/db/pg_hba.conf
# With the usual iterations, each login of an unoptimised node would keep the emulator busy for seconds.
as_postgres "postgres -D /tmp/db -h $NODE -k /tmp --max_connections=150 --jit=off --scram_iterations=16 \
    --ssl=on --ssl_cert_file=/pki/tls.crt --ssl_key_file=/pki/tls.key" > /var/log/postgres.log 2>&1 &
retry psql -h /tmp -U postgres -c "CREATE ROLE stead LOGIN PASSWORD 'PASSWORD'" \
    -c "CREATE DATABASE stead OWNER stead ENCODING UTF8 TEMPLATE template0"

echo "Starting containerd"
cat > /etc/cni/net.d/pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [
  {"type": "bridge", "isDefaultGateway": true, "ipam": {"type": "host-local", "subnet": "10.0.0.0/24"}}
]}
END
cat > /etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "registry.example/sandbox:1"
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/usr/lib/cni"
END
ln -s crun /usr/bin/runc
start containerd
retry test -S /run/containerd/containerd.sock
for image in *.tar; do ctr --namespace k8s.io images import "$image"; done

echo "Starting Kubernetes"
CONFIG=/root/.kube/config
cat > $CONFIG <<END
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://$NODE:6443", certificate-authority: /pki/ca.crt, disable-compression: true}}]
users: [{name: admin, user: {client-certificate: /pki/tls.crt, client-key: /pki/tls.key}}]
contexts: [{name: test, context: {cluster: test, user: admin, namespace: shop}}]
current-context: test
END
cat > /etc/kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {x509: {clientCAFile: /pki/ca.crt}}
tlsCertFile: /pki/tls.crt
tlsPrivateKeyFile: /pki/tls.key
clusterDNS: [$NODE]
clusterDomain: cluster.local
END
cat > /etc/Corefile <<END
. {
    kubernetes cluster.local {
        kubeconfig $CONFIG test
    }
}
END
start etcd --data-dir /tmp/etcd
start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=$NODE --authorization-mode=AlwaysAllow \
    --service-cluster-ip-range=10.96.0.0/24 --client-ca-file=/pki/ca.crt --enable-priority-and-fairness=false \
    --tls-cert-file=/pki/tls.crt --tls-private-key-file=/pki/tls.key \
    --kubelet-client-certificate=/pki/tls.crt --kubelet-client-key=/pki/tls.key --service-account-issuer=https://node \
    --service-account-key-file=/pki/ca.crt --service-account-signing-key-file=/pki/ca.key
retry kubectl get --raw /readyz
start kube-controller-manager --kubeconfig=$CONFIG --leader-elect=false --secure-port=0
start kube-scheduler --kubeconfig=$CONFIG --leader-elect=false --secure-port=0
start kubelet --kubeconfig=$CONFIG --config=/etc/kubelet.yaml --node-ip=$NODE
start kube-proxy --kubeconfig=$CONFIG
start coredns -conf /etc/Corefile
kubectl create --validate=false --filename=- <<END
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {pod-security.kubernetes.io/enforce: restricted}}}
  - {apiVersion: v1, kind: Namespace, metadata: {name: db}}
  - {apiVersion: v1, kind: Service, metadata: {name: postgres, namespace: db}, spec: {ports: [{port: 5432}]}}
  - apiVersion: discovery.k8s.io/v1
    kind: EndpointSlice
    metadata: {name: postgres, namespace: db, labels: {kubernetes.io/service-name: postgres}}
    addressType: IPv4
    endpoints: [{addresses: [$NODE]}]
    ports: [{port: 5432}]
END
retry kubectl wait --for=condition=Ready node/node --timeout=5s
retry pg_isready --host=postgres.db.svc
