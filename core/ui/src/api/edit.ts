// Saves an edited object without losing what others changed meanwhile.
import { type Mapping, mappingAt, merge, parseObject, toJson } from "../model/document";
import { ApiError, request, requestText, warningsOf } from "./client";

const MAX_ATTEMPTS = 5;

/** The outcome of a dry run. */
export interface Review {
  /** The object as it is stored. */
  current: Mapping;
  /** What was sent: the user's changes, applied to `current`. */
  merged: Mapping;
  /** What the server would store, after defaults and admission. */
  result: Mapping;
  /** Paths where `merged` overwrites someone else's change. */
  conflicts: string[];
  warnings: string[];
}

export async function readObject(path: string, signal: AbortSignal): Promise<Mapping> {
  return parseObject(await requestText(path, { signal }));
}

/** Stores the changes from `base` to `edited`. Only a dry run is made if that is asked for, or on a conflict. */
export async function submit(
  path: string,
  base: Mapping,
  edited: Mapping,
  dryRun: boolean,
  signal: AbortSignal,
): Promise<Review> {
  for (let attempt = 1; ; attempt++) {
    const current = await readObject(path, signal);
    const metadata = mappingAt(current, "metadata");
    if (metadata.get("uid") !== mappingAt(base, "metadata").get("uid"))
      throw new ApiError(
        409,
        "The object was deleted and created again. Copy your changes, then discard them here.",
      );
    const { merged, conflicts: all } = merge(base, edited, current);
    // Pasted text may have no version, and the update would then be unconditional.
    merged.set(
      "metadata",
      new Map(mappingAt(merged, "metadata")).set("resourceVersion", metadata.get("resourceVersion") ?? ""),
    );
    const conflicts = all.filter((field) => !/^metadata\.(resourceVersion|generation)$/.test(field));
    try {
      const query = { fieldValidation: "Strict", dryRun: dryRun || conflicts.length ? "All" : undefined };
      const response = await request(path, { method: "PUT", query, body: toJson(merged), signal });
      return {
        current,
        merged,
        conflicts,
        result: parseObject(await response.text()),
        warnings: warningsOf(response),
      };
    } catch (error) {
      if (!(error instanceof ApiError && error.code === 409) || attempt === MAX_ATTEMPTS) throw error;
    }
  }
}
