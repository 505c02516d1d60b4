"""What the tests of undoing a restore on hosts and on the appliance share."""

from typing import Any

from pods import Object, thing
from volume_backups import NAMESPACE, VERSION, Shop, in_shop
from waiting import until


def restore(shop: Shop, claim: str, phase: str = "Succeeded", message: str = "", **spec: Any) -> None:
    """Runs a VolumeRestore of a claim that no pod uses until it has that phase, and deletes it."""
    if shop.api.find("volumerestore", claim, NAMESPACE):
        shop.api.delete("volumerestore", claim, namespace=NAMESPACE)
    shop.api.apply(in_shop(thing("VolumeRestore", claim, VERSION, spec=spec)))
    shop.restore_reaches(claim, phase, message)
    shop.api.delete("volumerestore", claim, namespace=NAMESPACE)


def preview(shop: Shop, claim: str, **spec: Any) -> Object:
    """The status of a List job for such a VolumeRestore."""
    shop.api.apply(thing("VolumeJob", "preview", VERSION, spec={"type": "List", "claim": {"namespace": NAMESPACE, "name": claim}, "restore": spec}))
    status = until(lambda: shop.api.get("volumejob", "preview").get("status", {}), lambda status: status.get("phase") == "Succeeded")
    shop.api.delete("volumejob", "preview")
    return dict(status)
