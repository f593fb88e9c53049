"""`make test-model`: walks for a time, or replays a transcript. Run it with tests/run.sh."""

import argparse
import itertools
import os
import re
import shutil
import sys
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path

from harness.processes import PATIENCE_SECONDS, SEED
from model.coverage import Coverage
from model.features import Probe
from model.generate import walks
from model.transcript import Transcript, shrink
from model.walk import Failure, Options, walk

ROOT = Path(__file__).parents[2]
MISSING_PAIRS_SHOWN = 20


def duration(text: str) -> int:
    if not (parts := re.fullmatch(r"(\d+)([smh])", text)):
        raise argparse.ArgumentTypeError(f"`{text}` is not a duration such as 90s, 10m or 1h")
    return int(parts[1]) * {"s": 1, "m": 60, "h": 3600}[parts[2]]


def transcript_file(path: str) -> Transcript:
    try:
        return Transcript.parse((ROOT / path).read_text())
    except (OSError, ValueError) as error:
        raise argparse.ArgumentTypeError(f"{path}: {error}") from None


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make test-model ARGS=", description=__doc__)
    add = parser.add_argument
    add("--results", type=Path, required=True, help="the directory for transcripts and logs")
    add("--duration", type=duration, default=0, help="start no further walk after this time")
    add("--replay", type=transcript_file, help="run this transcript instead")
    add("--keep-going", action="store_true", help="count disagreements by kind; shrink none")
    add("--shrink", type=duration, default="15m", help="how long to shrink a failure")
    add("--patience", type=duration, default=PATIENCE_SECONDS, help="how long to await agreement")
    return parser.parse_args()


def transcripts(arguments: argparse.Namespace) -> Iterator[tuple[str, Transcript]]:
    if arguments.replay:
        yield "replay", arguments.replay
        return
    deadline = time.monotonic() + arguments.duration
    for number, transcript in enumerate(walks(SEED), 1):
        yield f"seed-{SEED}-walk-{number}", transcript
        if time.monotonic() > deadline:
            return


def emptied(directory: Path) -> Path:
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    return directory


def shrunk(failure: Failure, directory: Path, options: Options, seconds: int) -> Failure:
    deadline = time.monotonic() + seconds
    shortest = failure

    def fails(candidate: Transcript) -> bool:
        nonlocal shortest
        if time.monotonic() >= deadline:
            return False
        with closing(walk(candidate, emptied(directory), options, Coverage())) as failures:
            for found in failures:
                if found.disagreement.kind == failure.disagreement.kind:
                    shortest = found
                    print(f"  shrunk to {len(str(found.transcript).splitlines())} lines")
                    return True
        return False

    # Most failures need only the call that showed them.
    if isinstance(subject := failure.disagreement.subject, Probe):
        fails(replace(failure.transcript, probes=(subject,)))
    shrink(shortest.transcript, fails)
    return shortest


def save(failure: Failure, directory: Path) -> Path:
    name = re.sub(r"\W+", "-", failure.disagreement.kind)
    path = directory / f"{name}.txt"
    path.write_text(str(failure))
    return path


def main() -> int:
    arguments = parse_arguments()
    if os.getppid() != 1:
        sys.exit("this test changes addresses and packet filters; run it with `make test-model`")
    options = Options(os.environ["RIALTO"], arguments.patience)
    coverage = Coverage()
    kinds: Counter[str] = Counter()
    for name, transcript in transcripts(arguments):
        directory = emptied(arguments.results / name)
        failure = None
        with closing(walk(transcript, directory, options, coverage)) as failures:
            for failure in itertools.islice(failures, None if arguments.keep_going else 1):
                kinds[failure.disagreement.kind] += 1
                print(f"{name}, step {len(failure.transcript.steps)}: {failure.disagreement}")
                save(failure, directory)
        print(f"{name}: {f'see {directory}' if failure else 'agrees'}; {coverage}")
        if not failure:
            shutil.rmtree(directory)
        elif not arguments.keep_going:
            failure = shrunk(failure, directory / "shrink", options, arguments.shrink)
            print(f"\n{failure}\nmake test-model ARGS='--replay {save(failure, directory)}'")
            return 1
    if 0 < len(missing := coverage.missing()) <= MISSING_PAIRS_SHOWN:
        print("not covered:", ", ".join(missing))
    for kind, count in sorted(kinds.items()):
        print(f"{count:4} walks: {kind}")
    return 1 if kinds else 0


if __name__ == "__main__":
    sys.exit(main())
