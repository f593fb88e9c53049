"""deploy/link_in_order.py, on the text that `llvm-profdata merge --text` writes."""

import runpy
from pathlib import Path

LINKER = runpy.run_path(str(Path(__file__).resolve().parents[2] / "deploy/link_in_order.py"))

PROFILE = """\
# IR level Instrumentation Flag
:ir
accept
# Func Hash:
742261418966908927
# Num Counters:
3
# Counter Values:
0
12
7

gateway.3f6466cae8d2fad0-cgu.0;_ZN4call28_$u7b$$u7b$closure$u7d$$u7d$..run17E
# Func Hash:
1
# Num Counters:
1
# Counter Values:
5
# Num Value Kinds:
1
# ValueKind = IPVK_IndirectCallTarget:
0
# NumValueSites:
1
1
accept:900

"""


def test_a_function_has_its_highest_counter_and_no_unit_in_its_name() -> None:
    local = "_ZN4call28_$u7b$$u7b$closure$u7d$$u7d$..run17E"
    assert LINKER["parse_counts"](PROFILE) == {"accept": 12, local: 5}


def test_the_functions_of_one_role_are_adjacent() -> None:
    edge = {"start": 1, "route": 9, "accept": 2, "forward": 50}
    node = {"start": 1, "commit": 99}
    expected = [
        "start",
        "forward.llvm.123",
        "route",
        "accept.4",
        "commit",
        "forward.llvm.123.cold",
        "commit.cold",
    ]
    symbols = sorted([*expected, "unused", "unused.cold"])
    assert LINKER["order"](symbols, [edge, node]) == expected
