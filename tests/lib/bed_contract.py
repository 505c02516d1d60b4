"""What beds.Bed promises, as one check for every bed."""

import os

from beds import FIRST, Bed
from pods import same, thing
from waiting import retry


def check(bed: Bed) -> None:
    with bed:
        same(bed.nodes, [FIRST])
        for name, turn_off in ("killed", bed.kill), ("stopped", bed.stop):
            retry(lambda: bed.api(FIRST).apply(thing("ConfigMap", name)))
            assert bed.is_running()
            turn_off()
            assert not bed.is_running()
            bed.start()
            same(retry(lambda: bed.k("get", "configmap", name, "-o", "name")), f"configmap/{name}\n")
        assert "NotFound" in bed.kubectl(FIRST, "get", "configmap", "none", check=False)
        same(len(bed.log(FIRST, 2).splitlines()), 2)
        files = bed.kubeconfig(), bed.log_path()
        assert all(map(os.path.exists, files)), files
    assert not bed.is_running() and not any(map(os.path.exists, files)), files
