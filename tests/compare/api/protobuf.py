"""Checks Keelson's protobuf encoder and decoder on a stored object, with upstream's as the reference.

The object is read from each server and sent back in a dry run, whose JSON response shows what was decoded."""

from session import Result, Step
from wire_format import decode, encode

CONTENT = "vnd.kubernetes.protobuf"
MAGIC = b"k8s\0"
RAW, METADATA = 2, 1  # field numbers in the envelope, and in the object
SERVER_METADATA = 5, 6, 8, 9  # uid, resourceVersion, creationTimestamp, deletionTimestamp


def unpack(data):
    envelope = decode(data.removeprefix(MAGIC))
    whole = decode(envelope[RAW][0])
    return envelope, whole, decode(whole[METADATA][0])


def adapt(data, own):
    """With the identity that the object has on the server that wrote `own`."""
    identity = {n: value for n, value in unpack(own)[2].items() if n in SERVER_METADATA}
    uid = SERVER_METADATA[0]
    envelope, whole, metadata = unpack(data.replace(unpack(data)[2][uid][0], identity[uid][0]))
    return MAGIC + encode({**envelope, RAW: {**whole, METADATA: {**metadata, **identity}}})


def exchange(upstream, keelson, subresource):
    """For two sessions whose objects are equal: the step that names each check, upstream's result and the one to compare with it."""
    if upstream.offset != keelson.offset or any(len(real) != 36 for real in upstream.placeholders if real != upstream.name):
        return  # each server has chosen other addresses, ports or volume names

    def update(session, data):
        path = f"{session.path}/{subresource}".rstrip("/") + "?dryRun=All&fieldManager=a"
        response = session.server.send("PUT", path, data, CONTENT)
        return Result(response.status, session.parse(response.body), response.warnings, None, False)

    theirs, ours = (s.server.send("GET", s.path, accept="application/" + CONTENT).body for s in (upstream, keelson))
    expected = update(upstream, theirs)
    for verb, result in ("encode", update(upstream, adapt(ours, theirs))), ("decode", update(keelson, adapt(theirs, ours))):
        step = Step(verb, upstream.resource.version, subresource)
        yield step, expected, result
