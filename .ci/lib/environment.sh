# The variables that the steps share.

adapters=(-p informer-tokio -p informer-smol -p informer-blocking)
# These are not default members of the workspace, and share a build of their own.
kube=(-p informer-kube -p example-kube-operator -p informer-webhook)
# Unlike `--tests`, this includes `real_apiserver`, which a plain `cargo test` does not build.
all_tests=(--lib --bins --test '*')
cache=${XDG_CACHE_HOME:-$HOME/.cache}/informer-ci
user_path=$PATH
export PATH=$PATH:$cache/tools/bin:$cache/debian/usr/bin INFORMER_APISERVER_CACHE=${INFORMER_APISERVER_CACHE:-$cache/apiserver}
# A release does not change, so its build is kept between checkouts.
export INFORMER_RELEASED_TARGET=${INFORMER_RELEASED_TARGET:-$cache/released}
# Debug information takes a tenth of the Go compiler's time, and the servers are linked without it.
GOFLAGS="$(go env GOFLAGS 2>/dev/null) -gcflags=all=-dwarf=false"
export GOFLAGS
# With huge pages, rustc takes about an eighth less CPU time in a virtual machine. This makes its allocator, jemalloc, request them.
if grep -qsF '[madvise]' /sys/kernel/mm/transparent_hugepage/enabled; then
    export MALLOC_CONF=${MALLOC_CONF-thp:always,metadata_thp:always}
fi
