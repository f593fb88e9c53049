#!/usr/bin/env python3
"""The linker for optimize.sh: puts the functions that each component runs side by side.

The kernel maps a program in large pieces, so scattered functions cost a process many times their
size. PROFILES names the directory with the file ROLE-*.profraw for each role.
"""

import os
import re
import subprocess
import sys
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

# The roles with the most processes go first, and have the fewest gaps between their functions.
ROLES = ("edge", "gateway", "dns", "agent", "bridge", "command")
# The compiler adds these after it has read the profile.
SUFFIX = re.compile(r"\.(llvm|cold|specialized|\d+)\b.*")
FUNCTION = re.compile(r"^(?:\S*;)?(\S+)\n# Func Hash:.*?Values:\n([\d\n]+)", re.MULTILINE | re.S)

Counts = Mapping[str, int]


def output_of(*command: str | Path) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def parse_counts(profile: str) -> Counts:
    """The highest counter of each function in a profile's text form."""
    return {name: max(map(int, values.split())) for name, values in FUNCTION.findall(profile)}


def read_counts(profiles: Path, role: str) -> Counts:
    merge = os.environ["LLVM_PROFDATA"], "merge", "--sparse", "--text", "--output=-"
    counts = parse_counts(output_of(*merge, *profiles.glob(f"{role}-*.profraw")))
    if not counts:
        raise SystemExit(f"{profiles}: no function has run in the role {role}")
    return counts


def order(symbols: Iterable[str], roles: Sequence[Counts]) -> list[str]:
    """The symbols that have run: by their roles, the busiest first, and split-off parts last."""
    ranked = []
    for symbol in set(symbols):
        function = SUFFIX.sub("", symbol)
        counts = [role.get(function, 0) for role in roles]
        if any(counts):
            group = [count == 0 for count in counts]
            ranked.append((".cold" in symbol, group, -sum(counts), symbol))
    return [symbol for *_, symbol in sorted(ranked)]


def link(arguments: Sequence[str]) -> None:
    profiles = Path(os.environ["PROFILES"])
    # Only a first link shows the symbols' final names.
    subprocess.run(["cc", *arguments], check=True)
    program = arguments[arguments.index("-o") + 1]
    symbols = output_of("nm", "--defined-only", "--format=just-symbols", program).split()
    ordered = order(symbols, [read_counts(profiles, role) for role in ROLES])
    if not ordered:
        raise SystemExit(f"{program} has none of the functions in {profiles}")
    file = profiles / "symbols.txt"
    file.write_text("\n".join(ordered))
    option = f"-Wl,--symbol-ordering-file={file},--no-warn-symbol-ordering"
    subprocess.run(["cc", *arguments, option], check=True)


if __name__ == "__main__":
    link(sys.argv[1:])
