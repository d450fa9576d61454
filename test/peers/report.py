"""Prints the runs in a directory as a table: the mean latency in ms, that of each seed, and the loads per run."""

import json
import statistics
import sys
from pathlib import Path

from scenes import SCENES


def cell(scene, system):
    runs = [json.loads(path.read_text()) for path in sorted(Path(sys.argv[1]).glob(f"{scene}-{system}-*.json"))]
    counted = [run for run in runs if not run["lacked_cpu"]]
    if not counted:
        return "lacked CPU" if runs else ""
    seeds = ", ".join("-" if run["lacked_cpu"] else str(run["mean_ms"]) for run in runs)
    mean_ms, loads = (statistics.fmean(run[key] for run in counted) for key in ("mean_ms", "loads"))
    failed = sum(run["failed"] for run in counted)
    return f"{mean_ms:.0f} ({seeds}); {loads:.0f} loads" + (f"; {failed} failed" if failed else "")


print("| scene | Rubato | Ray Serve | Dask |\n|---|---|---|---|")
for name in SCENES:
    cells = [cell(name, system) for system in ("rubato", "ray", "dask")]
    if any(cells):
        print(f"| `{name}` |", " | ".join(cells), "|")
