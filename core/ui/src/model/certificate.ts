// Locates the public key of an X.509 certificate (RFC 5280, section 4.1). Verifies nothing.

interface Element {
  tag: number;
  whole: Uint8Array;
  content: Uint8Array;
}

function derElements(bytes: Uint8Array = new Uint8Array()): Element[] {
  const elements: Element[] = [];
  for (let rest = bytes; rest.length;) {
    const [tag = 0, first = 0] = rest;
    const start = 2 + (first < 0x80 ? 0 : first - 0x80);
    const end =
      start + (first < 0x80 ? first : rest.subarray(2, start).reduce((sum, byte) => sum * 256 + byte, 0));
    elements.push({ tag, whole: rest.subarray(0, end), content: rest.subarray(start, end) });
    rest = rest.subarray(end);
  }
  return elements;
}

const VERSION_TAG = 0xa0;

/** The SubjectPublicKeyInfo of the first certificate in the PEM text. */
export function readPublicKey(pem: string): Uint8Array {
  const base64 = /-----BEGIN CERTIFICATE-----([^-]*)/.exec(pem)?.[1] ?? "";
  const [certificate] = derElements(Uint8Array.from(atob(base64), (character) => character.charCodeAt(0)));
  const [signed] = derElements(certificate?.content);
  const [, , , , , key] = derElements(signed?.content).filter(({ tag }) => tag !== VERSION_TAG);
  if (!key) throw new Error("The cluster's CA certificate cannot be read.");
  return key.whole;
}
