#!/usr/bin/env python3
"""The beds with guests keep the contract of tests/lib/beds.py."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import bed_contract  # noqa: E402
import hosts  # noqa: E402
from appliances import Appliances  # noqa: E402
from cluster import BUILD, Cluster  # noqa: E402
from pc import Pc  # noqa: E402
from steps import attempt  # noqa: E402

hosts.enter_namespace()
sys.exit(not all([attempt("Appliances", bed_contract.check, Appliances(1)),
                  attempt("Pc", bed_contract.check, Pc(Path(BUILD, "test-beds-pc"))),
                  attempt("Cluster", bed_contract.check, Cluster(f"{BUILD}/test-beds-cluster", options=["--direct"]))]))
