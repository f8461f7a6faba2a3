# Long tests of whole operators on a real server.

long soak optional "soak" checks/system/soak

real_server_kube() {
    checks/peers/apiserver/build --where && cargo test "${kube[@]}" --test operator -- --ignored --test-threads 1
}
long live required "real kube-apiserver, kube operator" real_server_kube
