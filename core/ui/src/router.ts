// The current page, from the URL fragment, and links to pages.
import { useState } from "preact/hooks";
import type { KubeObject, Reference } from "./api/types";
import { Store, tabStore } from "./store";

/** Segments become parts of API paths, so a link must not be able to name another path. */
function parse(): string[] {
  if (!location.hash.startsWith("#/")) return [""];
  try {
    const segments = location.hash.slice(2).split("/").map(decodeURIComponent);
    return segments.some((segment) => /^\.\.?$|[/%]/.test(segment)) ? ["invalid"] : segments;
  } catch {
    return ["invalid"];
  }
}

export const route = new Store(parse());
addEventListener("hashchange", () => route.set(parse()));

/** The namespace that lists show; "" for all. */
export const selectedNamespace = tabStore("keelson.namespace");

/** Stands for the core group, and for the namespace of a cluster-scoped object. */
export const NONE = "-";

export function href(...segments: string[]): string {
  return `#/${segments.map((segment) => encodeURIComponent(segment || NONE)).join("/")}`;
}

export function groupOf(apiVersion = ""): string {
  return apiVersion.slice(0, Math.max(0, apiVersion.indexOf("/")));
}

export function referenceTo({ apiVersion, kind, metadata }: KubeObject): Reference {
  return { apiVersion, kind, namespace: metadata.namespace, name: metadata.name };
}

export function objectHref(to: Reference, ...tab: string[]): string {
  return href("object", groupOf(to.apiVersion), to.kind, to.namespace ?? "", to.name, ...tab);
}

const pageStates = new Map<string, unknown>();

/** Like useState, but the value is restored when the user comes back to this entry of the browser's history. */
export function usePageState<T>(name: string, initial: T): [T, (value: T) => void] {
  const key = (): string => `${history.state} ${name}`;
  const [value, setValue] = useState(() => (pageStates.get(key()) as T | undefined) ?? initial);
  const set = (next: T): void => {
    if (!history.state) history.replaceState(crypto.randomUUID(), "");
    pageStates.set(key(), next);
    setValue(next);
  };
  return [value, set];
}
