# .ci/run full and .ci/run changed: runs the steps in parts, and records each finished part so that a later call continues the run.
#
# A record has the result, the code's fingerprint, the commit and the duration. A pass counts only for the same code and base.

# fingerprint: prints the base and a hash of the work tree, uncommitted and new files included.
fingerprint() (
  export GIT_INDEX_FILE=$logs/index
  git read-tree HEAD && git add -A && printf %s "$base" && git write-tree
)

# state_of PART: prints new, fail, skip, pass, or outdated for a pass on other code.
state_of() {
  local result=new tested=
  [ ! -e "$records/$1" ] || read -r result tested _ <"$records/$1"
  [ "$result" != pass ] || [ "$tested" = "$code" ] || result=outdated
  echo "$result"
}

# parts_in STATE...: prints the parts that have these states, in the order of the states.
parts_in() {
  local state part
  for state; do
    for part in $wanted; do
      [ "$(state_of "$part")" != "$state" ] || echo "$part"
    done
  done
}

list_records() {
  local part code
  code=$(fingerprint) || return
  for part in $wanted; do
    printf '%-28s %-9s %s\n' "$part" "$(state_of "$part")" "$(cut -d ' ' -f 3- "$records/$part" 2>/dev/null)"
  done
}

# record_part PART: runs a part. An interrupted part leaves no record.
record_part() {
  local start=$SECONDS commit result
  commit=$(git describe --always --dirty)
  code=$(fingerprint) || return
  rm -f "$records/$1"
  run_steps "$1"
  cp "$logs/$1.json" "$logs/$1.log" "$records" || return
  [ "$(fingerprint)" = "$code" ] || code=changed # the part may have tested either version
  echo "$result $code $commit $((SECONDS - start))s" >"$records/$1"
}

# run_recorded PARTS [list|STEP|PART...]: runs the named parts, or else those of PARTS that have not passed on this code.
# Outdated parts come last, so that a fix does not keep the run from reaching the others.
run_recorded() {
  local part code wanted=$1 pending unfinished=() left_out=() results=()
  local records=${TENURE_RECORDS:-$(git rev-parse --absolute-git-dir)}/tenure-$mode
  shift
  if [ "$*" = list ]; then
    list_records
    return
  fi
  [ "${TENURE_PROFILE:-current}" = current ] ||
    refuse "TENURE_PROFILE is '$TENURE_PROFILE'; unset it, because this run selects the profile of each part"
  mkdir -p "$records" || return
  [ "$(git -C "$records" rev-parse --show-toplevel 2>/dev/null)" != "$(git rev-parse --show-toplevel)" ] ||
    refuse "TENURE_RECORDS is '$TENURE_RECORDS'; it must be outside the work tree, whose changes outdate the records"
  code=$(fingerprint) || return
  if [ $# -gt 0 ]; then
    wanted=$(parts_of "$@")
    pending=$wanted
    for part in $pending; do rm -f "$records/$part"; done # so that a part that is not started has no result
  else
    pending=$(parts_in new fail skip outdated)
  fi

  for part in $pending; do
    if [ -n "${TENURE_MINUTES:-}" ] && [ "$SECONDS" -ge $((TENURE_MINUTES * 60)) ]; then break; fi
    record_part "$part" || return
  done

  code=$(fingerprint) || return
  for part in $wanted; do
    case $(state_of "$part") in
      new | outdated) unfinished+=("$part"); continue ;;
      skip) left_out+=("$part") ;;
    esac
    results+=("$records/$part.json")
  done
  printf '\n=== done after %ds; records: %s; parts left out: %s; parts still to run: %s\n' \
    "$SECONDS" "$records" "${left_out[*]:-none}" "${unfinished[*]:-none}"
  "$logs/report" total "${results[@]}" || return
  [ ${#unfinished[@]} = 0 ] || return 3
}
