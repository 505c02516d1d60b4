// A page makes many requests at once. Their results are shown together, so that it is rendered once.

/** How long an update waits for slower requests. */
const MAX_WAIT_MS = 100;

let running = 0;
let timer = 0;
const updates: (() => void)[] = [];

function flush(): void {
  clearTimeout(timer);
  timer = 0;
  for (const update of updates.splice(0)) update();
}

/** Makes updates wait for this request. */
export async function batched<T>(request: () => Promise<T>): Promise<T> {
  running++;
  try {
    return await request();
  } finally {
    running--;
  }
}

/** Calls `update` with the result of the last running request, or after MAX_WAIT_MS. Updates keep their order. */
export function updateInBatch(update: () => void): void {
  updates.push(update);
  if (running) timer ||= setTimeout(flush, MAX_WAIT_MS);
  else flush();
}
