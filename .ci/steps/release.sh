# Compares the tree with the last release.

# Its histories time out beside other tests, so it runs alone.
required "differential test, last release" checks/differential/run
# On a new machine, this compiles the checker first.
long release step "semver" .ci/semver
