# Other versions of Kubernetes, and other stores and proxies.

# The oldest supported version, and the two newest. The simulator imitates 1.36, so it is not compared with these.
other_version=(ignored_tests --skip ::slow_ --skip live:: --skip compare::)
long 1.30 optional "Kubernetes 1.30" on_kubernetes 1.30 "${other_version[@]}" --skip servers_shard_selector --skip immutable_table \
    --skip cel::real --skip duplicates::real
long 1.30 optional "webhooks on 1.30" on_kubernetes 1.30 real_server_webhooks
for version in v1.37.3 v1.38.0; do
    minor=${version:1:4}
    long "$minor" optional "Kubernetes $minor" on_kubernetes $version "${other_version[@]}"
    long "$minor" optional "webhooks on $minor" on_kubernetes $version real_server_webhooks
done

control_planes() {
    local PATH=$PATH:/usr/sbin:$cache/proxies/usr/sbin
    if ! { command -v haproxy && command -v nginx; }; then
        # Only unpacked, because installing the packages would start both servers.
        apt-get update -qq && apt-get install -qq -y liblua5.3-0 libopentracing-c-wrapper0 && mkdir -p "$cache/proxies" &&
            (cd "$cache/proxies" && apt-get download -qq haproxy nginx && dpkg -x haproxy_*.deb . && dpkg -x nginx_*.deb .) ||
            missing "cannot install haproxy and nginx" || return
    fi
    checks/control-planes/run
}
long planes optional "other control planes" control_planes
long planes optional "other control planes, on 1.37" on_kubernetes v1.37.3 control_planes
