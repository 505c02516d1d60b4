// What a remembered browser keeps. Scripts can sign with the key, but cannot read it, and the secret alone opens nothing.

export interface BrowserKey {
  id: string;
  secret: string;
  key: CryptoKey;
}

const NAME = "keelson";

function settled<T>(request: IDBRequest<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
}

/** Resolves once the transaction is on disk. */
async function withStore<T>(use: (store: IDBObjectStore) => IDBRequest<T>): Promise<T> {
  const opening = indexedDB.open(NAME);
  opening.onupgradeneeded = () => opening.result.createObjectStore(NAME);
  const database = await settled(opening);
  const transaction = database.transaction(NAME, "readwrite");
  const request = use(transaction.objectStore(NAME));
  database.close();
  return new Promise((resolve, reject) => {
    transaction.oncomplete = () => resolve(request.result);
    transaction.onabort = () => reject(transaction.error);
  });
}

/** A browser that allows no storage has none. */
export function loadKey(): Promise<BrowserKey | undefined> {
  return withStore((store) => store.get(NAME)).catch(() => undefined);
}

export function storeKey(key?: BrowserKey): Promise<unknown> {
  return withStore((store) => store.put(key, NAME));
}

export function base64url(bytes: ArrayBuffer): string {
  return btoa(String.fromCharCode(...new Uint8Array(bytes)))
    .replaceAll("+", "-")
    .replaceAll("/", "_")
    .replaceAll("=", "");
}
