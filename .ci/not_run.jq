# Reads the events of go test, and prints why they do not count as a pass although nothing has failed.
# A skip needs a reason: a capability that an adapter lacks ("not applicable: "), or the size of the run ("left out: ").
reduce (inputs | select(.Test)) as $event ({skipped: [], explained: {}};
  "\($event.Package) \($event.Test)" as $test
  | if $event.Action == "pass" or $event.Action == "fail" then .ran = true
    elif $event.Action == "skip" then .skipped += [$test]
    elif $event.Output // "" | contains("left out: ") or contains("not applicable: ") then .explained[$test] = true
    else . end
)
| (.explained as $explained | .skipped[] | select($explained[.] | not)
  | "\(.) was skipped; only a message with \"left out: \" or \"not applicable: \" allows that"),
  (select(.ran | not) | "no test has run")
