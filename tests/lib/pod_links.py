"""The names of the node's ends of pods' veth pairs."""


def pod_link(uid: str) -> str:
    fnv = 0xCBF29CE484222325
    for byte in uid.encode():
        fnv = (fnv ^ byte) * 0x100000001B3 % 2**48
    return f"kl{fnv:012x}"


CHECK_LINK = pod_link("path-check")
