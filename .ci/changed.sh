# .ci/run changed BASE: selects the parts that test what has changed.

# list_changes: prints the files that differ from $base, uncommitted and new ones included. A renamed file has both names.
list_changes() {
  { git diff -z --name-only --no-renames "$base" -- && git ls-files -z --others --exclude-standard; } | tr '\0' '\n'
}

# only_affected ./FOLDER...: prints the packages whose tests compile a changed file, or all of them in another kind of run.
only_affected() {
  local package
  for package; do
    if [ -z "$changed_files" ] || grep -qxF "package ${package#./}" "$logs/affected"; then echo "$package"; fi
  done
}

# run_changed [list|STEP|PART...]
run_changed() {
  local name=$base part parts named=()
  base=$(git merge-base --end-of-options "$name" HEAD 2>/dev/null) ||
    refuse "'$name' must be a commit that shares history with HEAD; name the branch that the change starts from, or fetch it"
  changed_files=$logs/changed
  list_changes >"$changed_files" || return
  go run ./internal/testing/cirunner/affected <"$changed_files" >"$logs/affected" || return
  parts=$(changed_pieces && sed -n 's/^part //p' "$logs/affected") || return
  if [ "$*" = list ]; then
    run_recorded "$parts" list
    return
  fi
  for part in $(parts_of "$@"); do
    ! is_one_of "$part" $parts || named+=("$part")
  done
  [ $# = 0 ] || [ ${#named[@]} -gt 0 ] || refuse "no change since $name selects $*; '.ci/run changed $name list' prints the parts"
  if [ -z "$parts" ]; then
    echo "no long test or mutant covers the $(wc -l <"$changed_files") files that have changed since $name"
    return
  fi
  run_recorded "$parts" "${named[@]}"
}
