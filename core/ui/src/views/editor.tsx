// Any object as YAML: view, edit, review the diff of a dry run, save.
import "./pages"; // see components/lazy.tsx
import type { VNode } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { type Review, readObject, submit } from "../api/edit";
import { useLoad, useTask } from "../api/hooks";
import { pathOf, type Subject } from "../api/resources";
import { right } from "../api/rights";
import { Allowed, Failure, LoadErrors, Notice, Placeholder, Warnings } from "../components/basics";
import { Action, Confirm } from "../components/dialog";
import { Diff } from "../components/diff";
import { YamlEditor } from "../components/yaml-editor";
import { type Mapping, parseDocument, toYaml } from "../model/document";
import { type Draft, drafts, dropDraft, keepDraft } from "../model/drafts";
import { referenceTo } from "../router";

function ReviewResult({ current, result, conflicts, warnings }: Review): VNode {
  return (
    <>
      {conflicts.length ? (
        <Notice severity="error">
          Conflict: someone else has changed {conflicts.join(", ")} since you began. Nothing was saved. The
          diff shows what you would overwrite.
        </Notice>
      ) : (
        <Notice severity="ok">The dry run passed. Saving makes these changes:</Notice>
      )}
      <Warnings texts={warnings} />
      <Diff before={toYaml(current)} after={toYaml(result)} />
    </>
  );
}

function DraftEditor({
  path,
  draft,
  finish,
}: {
  path: string;
  draft: Draft;
  finish(saved: boolean): void;
}): VNode {
  const [review, setReview] = useState<Review>();
  const [text, setText] = useState(draft.text);
  const back = useRef<HTMLButtonElement>(null);
  const task = useTask();
  // After a review the focus is on Back, so that pressing Enter twice saves nothing.
  useLayoutEffect(() => review && back.current?.focus(), [review]);
  const check = async (signal: AbortSignal): Promise<void> =>
    setReview(await submit(path, draft.base, parseDocument(text), true, signal));
  const save = async ({ current, merged }: Review, signal: AbortSignal): Promise<void> => {
    const outcome = await submit(path, current, merged, false, signal);
    if (outcome.conflicts.length) setReview(outcome);
    else finish(true);
  };
  return (
    <>
      <YamlEditor
        text={text}
        hidden={Boolean(review)}
        readOnly={task.busy}
        onChange={(next) => {
          setText(next);
          keepDraft(path, { ...draft, text: next });
        }}
      />
      {review && <ReviewResult {...review} />}
      <Failure error={task.error} />
      {review ? (
        <div key="review" class="controls">
          <button ref={back} type="button" onClick={() => setReview(undefined)}>
            Back to editing
          </button>
          <button
            type="button"
            class={review.conflicts.length ? "danger" : "primary"}
            aria-disabled={task.busy}
            onClick={() => task.run((signal) => save(review, signal))}
          >
            {review.conflicts.length ? "Overwrite" : "Save"}
          </button>
        </div>
      ) : (
        <div key="edit" class="controls">
          <button type="button" class="primary" aria-disabled={task.busy} onClick={() => task.run(check)}>
            Review changes
          </button>
          <Action label="Discard" needs={[]} title="Discard your changes?">
            <Confirm verb="Discard" destructive run={async () => finish(false)} />
          </Action>
        </div>
      )}
    </>
  );
}

/** Reads the object itself, because the watched copy has lost the digits of large integers. */
function Viewer({ resource, object, edit }: Subject & { edit(draft: Draft): void }): VNode {
  const loaded = useLoad(object.metadata.resourceVersion ?? "", (signal) =>
    readObject(pathOf(resource, object.metadata), signal),
  );
  const last = useRef<Mapping>(undefined);
  last.current = loaded.data ?? last.current;
  const base = last.current;
  const text = useMemo(() => (base ? toYaml(base) : ""), [base]);
  if (!base) return <Placeholder source={loaded} />;
  return (
    <>
      <LoadErrors sources={[loaded]} />
      <YamlEditor text={text} readOnly />
      {resource.verbs?.includes("update") && (
        <Allowed needs={[right("update", resource, object.metadata)]}>
          <div class="controls">
            <button
              type="button"
              class="primary"
              onClick={() => edit({ object: referenceTo(object), base, text })}
            >
              Edit
            </button>
          </div>
        </Allowed>
      )}
    </>
  );
}

export default function Editor(subject: Subject): VNode {
  const path = pathOf(subject.resource, subject.object.metadata);
  const [state, setState] = useState<{ draft?: Draft; saved?: boolean }>({ draft: drafts.value.get(path) });
  const finish = (saved: boolean): void => {
    dropDraft(path);
    setState({ saved });
  };
  if (state.draft) return <DraftEditor path={path} draft={state.draft} finish={finish} />;
  return (
    <>
      {state.saved && <Notice severity="ok">Saved.</Notice>}
      <Viewer {...subject} edit={(draft) => setState({ draft })} />
    </>
  );
}
