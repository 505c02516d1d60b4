// Unsaved edits, which survive a look at another page.
import { token } from "../api/client";
import type { Reference } from "../api/types";
import { Store } from "../store";
import type { Mapping } from "./document";

export interface Draft {
  object: Reference;
  /** The object when editing began. */
  base: Mapping;
  text: string;
}

/** By API path. */
export const drafts = new Store<ReadonlyMap<string, Draft>>(new Map());
token.subscribe(() => drafts.set(new Map()));
addEventListener("beforeunload", (event) => drafts.value.size && event.preventDefault());

export function keepDraft(path: string, draft: Draft): void {
  drafts.set(new Map(drafts.value).set(path, draft));
}

export function dropDraft(path: string): void {
  drafts.set(new Map([...drafts.value].filter(([other]) => other !== path)));
}
