# Adds up the closing lines of nextest, cargo test, pytest, Vitest, Node.js's runner and the
# Kubernetes checks.
#
# Each run of nextest calls the other runs' tests skipped, so only those that none ran count.
/^ *Summary \[/ {
  rust_tests = 0
  for (i = 2; i <= NF; i++) {
    if ($i ~ /^tests?$/) { rust_run += $(i - 1); rust_tests += $(i - 1) }
    if ($i ~ /^skipped/) { rust_tests += $(i - 1); $(i - 1) = 0 }
  }
}
/^ *Summary \[/ || /^test result: / || /^=+ .* in [0-9.]+s.* =+$/ || /^ +Tests  / ||
/^kubernetes: / {
  for (i = 2; i <= NF; i++) {
    if ($(i - 1) !~ /^[0-9]+$/) continue
    if ($i ~ /^passed/) passed += $(i - 1)
    if ($i ~ /^(failed|timed|exec|error)/) failed += $(i - 1)
    if ($i ~ /^(skipped|ignored|deselected)/) skipped += $(i - 1)
  }
}
/^ℹ pass [0-9]+$/ { passed += $3 }
/^ℹ (fail|cancelled) [0-9]+$/ { failed += $3 }
/^ℹ skipped [0-9]+$/ { skipped += $3 }
# A whole suite that `make test` could not run.
/^skipped: / { skipped++ }
END {
  if (rust_tests > rust_run) skipped += rust_tests - rust_run
  printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped
}
