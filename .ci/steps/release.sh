# Compares the tree with the last release. Together these take 25 minutes of CPU time on a new machine.

long release step "semver" .ci/semver
long release required "differential test, last release" checks/differential/run
