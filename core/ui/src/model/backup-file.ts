// Reads a backup, whose format core/controlplane/store/backup/backup.h describes. The passphrase stays in the browser.
import { decompress } from "fzstd";

type Bytes = Uint8Array<ArrayBuffer>;

const VERSION = 2;
const [HEADER, SEAL, KEYS, VALUES, TRAILER, OPTIONAL] = [1, 2, 3, 4, 5, 2 ** 31];
const [SEALED, COMPRESSED] = [1, 2];
const BATCH_VALUES = 512;
const BATCH_BYTES = 256 * 1024;
const MAX_ROUNDS = 5_000_000;
/** Enough for the sections HEADER and SEAL. */
const START_BYTES = 1024;
export class WrongPassphrase extends Error {}
const CORRUPT = "The backup is corrupt or incomplete. Use another one.";

export interface BackupFile {
  revision: bigint;
  time: string;
  cluster: string;
  program: string;
  /** The run that it belongs to, if it was written by 0.5.0 or later. */
  origin?: { clusterID: string; backup: string; time: string };
  count: number;
  /** Throws, at the latest at its end, if any is wrong or missing. */
  values(): AsyncIterable<[key: Bytes, value: Bytes]>;
}

function check(condition: unknown): asserts condition {
  if (!condition) throw new Error(CORRUPT);
}

class Reader {
  at = 0;

  constructor(private readonly bytes: Bytes) {}

  get done(): boolean {
    return this.at === this.bytes.length;
  }

  take(size: number): Bytes {
    this.at += size;
    check(this.at <= this.bytes.length);
    return this.bytes.subarray(this.at - size, this.at);
  }

  bigint(size: number): bigint {
    return this.take(size).reduceRight((sum, byte) => (sum << 8n) | BigInt(byte), 0n);
  }

  number(size: number): number {
    return Number(this.bigint(size));
  }

  text(): string {
    return new TextDecoder().decode(this.take(this.number(2)));
  }
}

interface Section {
  kind: number;
  payload: Bytes;
  /** With its head and its CRC. */
  whole: Bytes;
}

async function sha256(bytes: Bytes): Promise<Bytes> {
  return new Uint8Array(await crypto.subtle.digest("SHA-256", bytes));
}

function readSection(bytes: Bytes, file: Reader, number: number): Section {
  const [start, kind, size] = [file.at, file.number(4), file.number(4)];
  check(
    file.number(8) === number && (kind >= OPTIONAL || [HEADER, SEAL, KEYS, VALUES, TRAILER].includes(kind)),
  );
  return { kind, payload: file.take(size + 4).subarray(0, size), whole: bytes.subarray(start, file.at) };
}

/** The trailer's digest covers all that the CRCs do. */
async function readSections(bytes: Bytes): Promise<Section[]> {
  if (new TextDecoder().decode(bytes.subarray(0, 8)) !== "KEELBAK1")
    throw new Error("This is not a backup file.");
  const file = new Reader(bytes);
  file.take(12);
  if (file.number(4) > VERSION)
    throw new Error("The backup is of a newer release. Upgrade the cluster first.");
  check((await sha256(bytes.subarray(0, -36))).join() === bytes.subarray(-36, -4).join());
  const sections: Section[] = [];
  while (!file.done) sections.push(readSection(bytes, file, sections.length));
  return sections;
}

async function deriveKey(section: Section | undefined, passphrase: string): Promise<CryptoKey> {
  check(section?.kind === SEAL);
  if (!passphrase) throw new Error("The backup is encrypted. Enter its passphrase.");
  const { subtle } = crypto;
  const [seal, utf8, hash] = [new Reader(section.payload), new TextEncoder(), "SHA-256"];
  const [iterations, salt, id, proof] = [seal.number(4), seal.take(16), seal.take(16), seal.take(32)];
  check(iterations > 0 && iterations <= MAX_ROUNDS);
  const purpose = (name: string): Bytes => Uint8Array.of(...utf8.encode(name), ...id);
  // The forms of core/lib/codec/passphrase_text.h.
  for (const form of new Set([passphrase.trim(), passphrase, `${passphrase.trim()}\n`])) {
    const secret = await subtle.importKey("raw", utf8.encode(form), "PBKDF2", false, ["deriveKey"]);
    const master = await subtle.deriveKey(
      { name: "PBKDF2", hash, salt, iterations },
      secret,
      { name: "HMAC", hash, length: 256 },
      false,
      ["sign", "verify"],
    );
    if (await subtle.verify("HMAC", master, proof, purpose("check"))) {
      const key = await subtle.sign("HMAC", master, purpose("values"));
      return subtle.importKey("raw", key, "AES-GCM", false, ["decrypt"]);
    }
  }
  throw new WrongPassphrase("The backup is encrypted with a different passphrase.");
}

/** Throws unless it opens the encrypted backup, of which only the start is read. */
export async function checkPassphrase(backup: Response, passphrase: string): Promise<void> {
  const reader = backup.body?.getReader();
  let bytes = new Uint8Array();
  while (bytes.length < START_BYTES) {
    const piece = (await reader?.read())?.value;
    if (!piece) break;
    bytes = Uint8Array.of(...bytes, ...piece.subarray(0, START_BYTES));
  }
  await reader?.cancel();
  const file = new Reader(bytes);
  file.take(16);
  readSection(bytes, file, 0);
  await deriveKey(readSection(bytes, file, 1), passphrase);
}

async function decrypt({ whole, payload }: Section, key: CryptoKey, header: Section): Promise<Bytes> {
  const iv = Uint8Array.of(...whole.subarray(8, 16), 0, 0, 0, 0);
  const additionalData = Uint8Array.of(...whole.subarray(0, 16), ...(await sha256(header.whole)));
  const plain = await crypto.subtle
    .decrypt({ name: "AES-GCM", iv, additionalData }, key, payload)
    .catch(() => undefined);
  check(plain);
  return new Uint8Array(plain);
}

export async function openBackup(bytes: Bytes, passphrase: string): Promise<BackupFile> {
  const sections = await readSections(bytes);
  const [header, trailer] = [sections[0], sections.at(-1)];
  check(header?.kind === HEADER && trailer?.kind === TRAILER);
  const fields = new Reader(header.payload);
  const [revision, seconds, flags] = [fields.bigint(8), fields.number(8), fields.number(4)];
  check(flags <= (SEALED | COMPRESSED));
  const key = flags & SEALED ? await deriveKey(sections[1], passphrase) : undefined;
  const count = new Reader(trailer.payload.subarray(8)).number(8);
  return {
    revision,
    count,
    time: new Date(1000 * seconds).toISOString(),
    cluster: fields.text(),
    program: fields.text(),
    origin: fields.done
      ? undefined
      : {
          clusterID: fields.text(),
          backup: fields.text(),
          time: new Date(1000 * fields.number(8)).toISOString(),
        },
    async *values() {
      let [seen, ended] = [0, false];
      for (const section of sections.filter(({ kind }) => kind === VALUES)) {
        check(!ended);
        const plain = key ? await decrypt(section, key, header) : section.payload;
        ended = !plain.length;
        const records = new Reader(flags & COMPRESSED && !ended ? (decompress(plain) as Bytes) : plain);
        for (; !records.done; seen++) {
          const [keySize, valueSize] = [records.number(2), records.number(4)];
          records.take(24); // its revisions, which a restore in place assigns anew
          yield [records.take(keySize), records.take(valueSize)];
        }
      }
      check(ended && seen === count);
    },
  };
}

/** In the form of core/controlplane/store/backup/in_place.h, each with the number of values up to its end. */
export async function* batchesOf(
  values: ReturnType<BackupFile["values"]>,
): AsyncIterable<{ body: Blob; total: number }> {
  let parts: BlobPart[] = [];
  let [total, count, bytes] = [0, 0, 0];
  for await (const [key, value] of values) {
    const head = new DataView(new ArrayBuffer(6));
    head.setUint16(0, key.length, true);
    head.setUint32(2, value.length, true);
    parts.push(head, key, value);
    bytes += head.byteLength + key.length + value.length;
    total++;
    if (++count < BATCH_VALUES && bytes < BATCH_BYTES) continue;
    yield { body: new Blob(parts), total };
    [parts, count, bytes] = [[], 0, 0];
  }
  yield { body: new Blob(parts), total };
}
