#!/usr/bin/env bash
# Builds the Spring Cloud and Dubbo programs of tests/networks/test_java_registries.py.
# Needs Maven and a JDK, 17 or newer.
set -euo pipefail
cd "$(dirname "$0")/../.."
target="$(realpath -m "${CARGO_TARGET_DIR:-target}")/tests/java-registries"

for project in spring dubbo; do
  sources=tests/programs/$project
  if ! cmp -s "$sources/pom.xml" "$target/$project/pom.xml"; then
    rm -rf "${target:?}/$project"
    mvn --quiet --batch-mode --file "$sources/pom.xml" dependency:copy-dependencies \
      -DoutputDirectory="$target/$project"
    cp "$sources/pom.xml" "$target/$project/"
  fi
  javac -proc:none -cp "$target/$project/*" -d "$target/$project" "$sources"/*.java
done
