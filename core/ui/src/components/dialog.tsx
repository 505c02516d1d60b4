// Actions that ask first.

import { type ComponentChildren, createContext, type VNode } from "preact";
import { useContext, useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { useTask } from "../api/hooks";
import type { Right } from "../api/rights";
import { Allowed, Failure } from "./basics";

const CloseDialog = createContext(() => {});

/** A button that opens its children in a modal dialog. They exist only while it is open. */
export function Action({
  label,
  title,
  needs,
  children,
}: {
  label: string;
  title: string;
  /** It is offered only to those who have these. */
  needs: Right[];
  children: ComponentChildren;
}): VNode {
  const [open, setOpen] = useState(false);
  const dialog = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => {
    if (open) dialog.current?.showModal();
  }, [open]);
  return (
    <>
      <Allowed needs={needs}>
        <button type="button" aria-haspopup="dialog" onClick={() => setOpen(true)}>
          {label}
        </button>
      </Allowed>
      {open && (
        <dialog ref={dialog} aria-labelledby={id} onClose={() => setOpen(false)}>
          <h2 id={id}>{title}</h2>
          <CloseDialog.Provider value={() => dialog.current?.close()}>{children}</CloseDialog.Provider>
        </dialog>
      )}
    </>
  );
}

interface ConfirmProps {
  /** The text of the button that confirms. */
  verb: string;
  destructive?: boolean;
  disabled?: boolean;
  /** The dialog shows a result, so success does not close it. */
  staysOpen?: boolean;
  /** The signal is aborted when the dialog closes. */
  run(signal: AbortSignal): Promise<unknown>;
  children?: ComponentChildren;
}

/** The content of an Action. Cancel comes first, so that it has the focus. */
export function Confirm({ verb, destructive, disabled, staysOpen, run, children }: ConfirmProps): VNode {
  const close = useContext(CloseDialog);
  const task = useTask();
  const [done, setDone] = useState(false);
  const submit = (event: Event): void => {
    event.preventDefault();
    if (disabled || done) return;
    void task.run(async (signal) => {
      await run(signal);
      if (staysOpen) setDone(true);
      else if (!signal.aborted) close();
    });
  };
  return (
    <form class="stack" onSubmit={submit}>
      {children}
      <Failure error={task.error} />
      <div class="controls end">
        <button type="button" onClick={close}>
          {done ? "Close" : "Cancel"}
        </button>
        {!done && (
          <button
            type="submit"
            class={destructive ? "danger" : "primary"}
            aria-disabled={disabled || task.busy}
          >
            {verb}
          </button>
        )}
      </div>
    </form>
  );
}
