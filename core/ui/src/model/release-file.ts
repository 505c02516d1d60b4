// What a release archive claims to be. The nodes verify it.

const BLOCK_BYTES = 512;
const MAX_JSON_BYTES = 64 * 1024;
const MAX_ENTRIES = 256;
const IMAGE_PREFIX = "localhost/keelson-release:";

export interface ReleaseFile {
  file: File;
  version: string;
  architectures: string[];
}

interface OciDocument {
  manifests?: { annotations?: Record<string, string> }[];
  rootfs?: object;
  architecture: string;
}

/** The small JSON files of a tar archive, by name. */
async function readDocuments(file: Blob): Promise<Map<string, OciDocument>> {
  const documents = new Map<string, OciDocument>();
  for (let at = 0, entries = 0; at + BLOCK_BYTES <= file.size && entries < MAX_ENTRIES; entries++) {
    const head = new TextDecoder("latin1").decode(await file.slice(at, at + BLOCK_BYTES).arrayBuffer());
    const [name] = head.slice(0, 100).split("\0");
    if (!name) return documents;
    const size = Number.parseInt(head.slice(124, 136), 8);
    at += BLOCK_BYTES;
    const text = size <= MAX_JSON_BYTES ? await file.slice(at, at + size).text() : "";
    if (text.startsWith("{")) documents.set(name.replace(/^\.\//, ""), JSON.parse(text));
    at += Math.ceil(size / BLOCK_BYTES) * BLOCK_BYTES;
  }
  throw new Error("The archive has no end.");
}

export async function readRelease(file: File): Promise<ReleaseFile> {
  const documents = await readDocuments(file).catch(() => undefined);
  const name =
    documents?.get("index.json")?.manifests?.[0]?.annotations?.["org.opencontainers.image.ref.name"];
  if (!documents || !name?.startsWith(IMAGE_PREFIX))
    throw new Error(`${file.name} is not a complete Keelson release (keelson-VERSION-ARCH.tar).`);
  return {
    file,
    version: name.slice(IMAGE_PREFIX.length),
    architectures: [...documents.values()].flatMap(({ rootfs, architecture }) =>
      rootfs ? architecture : [],
    ),
  };
}
