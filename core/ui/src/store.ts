// State that outlives a component.
import { useLayoutEffect, useReducer } from "preact/hooks";

export class Store<T> {
  private readonly listeners = new Set<() => void>();

  constructor(public value: T) {}

  set(value: T): void {
    if (value === this.value) return;
    this.value = value;
    for (const listener of this.listeners) listener();
  }

  /** Returns the function that unsubscribes. */
  subscribe(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }
}

/** A string that survives a reload of this tab, and that no other tab sees. */
export function tabStore(key: string): Store<string> {
  const store = new Store(sessionStorage.getItem(key) ?? "");
  store.subscribe(() =>
    store.value ? sessionStorage.setItem(key, store.value) : sessionStorage.removeItem(key),
  );
  return store;
}

export function useStore<T>(store: Store<T>): T {
  const [, render] = useReducer<number, void>((count) => count + 1, 0);
  useLayoutEffect(() => store.subscribe(() => render()), [store]);
  return store.value;
}
