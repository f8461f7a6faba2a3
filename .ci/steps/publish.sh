# The script that prepares an upload of the crates.

prepare_publish() { # FLAG…: in a copy, because the script edits its tree
    local copy=$logs/publish
    mkdir -p "$copy" && git ls-files -z --cached --others --exclude-standard | tar -c --null -T - | tar -x -C "$copy" &&
        "$copy/.ci/prepare-publish" https://example.com/owner/informer "$@"
}
step "publish, edits of the manual" prepare_publish --edit-only
long packages step "publish, dry run" prepare_publish
