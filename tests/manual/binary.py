"""Asks the binary under test about itself."""

import os
import re
from functools import cache

from harness.processes import output_of

Subcommand = tuple[str, ...]


def rialto(*arguments: str) -> str:
    # The help shows the program's name and the values of variables, so both are fixed.
    script = 'exec -c -a rialto "$0" "$@"'
    return output_of(["bash", "-c", script, os.environ["RIALTO"], *arguments])


@cache
def help_pages() -> dict[Subcommand, str]:
    """The `--help` of every subcommand, parents first."""
    pages: dict[Subcommand, str] = {}

    def visit(command: Subcommand) -> None:
        pages[command] = rialto(*command, "--help")
        listed = re.findall(r"^[\w ]*[Cc]ommands:\n((?: .*\n)+)", pages[command], re.MULTILINE)
        for name in re.findall(r"^  ([a-z][a-z-]*)", "".join(listed), re.MULTILINE):
            if name != "help":
                visit((*command, name))

    visit(())
    return pages
