# Compatibility with earlier releases.

for release in 17e9bbf8 19cff935 c8e34c0f 8ed56230 916ff16 d515ad4 6c87e37 2aa2b9c; do
    long releases required "differential test, $release" conformance/differential/run $release
done

takeovers_with() { # COMMIT
    local programs
    programs=$(conformance/released "$1") || { local code=$? && echo "$programs" && return $code; }
    INFORMER_RELEASED=$programs live_tests previous_release "release_$1"
}
for release in 17e9bbf8 19cff935 c8e34c0f 8ed56230 916ff16 d515ad4 6c87e37 2aa2b9c; do
    long releases required "upgrades and rollbacks, $release" takeovers_with $release
done
step "semver" result_of "semver"
