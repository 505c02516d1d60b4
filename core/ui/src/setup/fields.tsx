// Parts of the setup page's forms.
import type { ComponentChildren, InputHTMLAttributes, VNode } from "preact";
import { join } from "../model/format";
import type { Disk } from "./client";

interface FieldProps
  extends Omit<InputHTMLAttributes<HTMLInputElement>, "onInput" | "type" | "role" | "list"> {
  type?: "text" | "password";
  label: string;
  hint?: string;
  onText(text: string): void;
}

export function Field({ label, hint, onText, type, ...input }: FieldProps): VNode {
  return (
    <label class="field">
      {label}
      <input
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        {...input}
        {...(type === "password" ? { type } : { type: "text" })}
        onInput={(event) => onText(event.currentTarget.value)}
      />
      {hint && <small>{hint}</small>}
    </label>
  );
}

interface ChoiceProps {
  group: string;
  title: string;
  checked: boolean;
  disabled?: boolean;
  onChoose(): void;
  children: ComponentChildren;
}

export function Choice({ group, title, checked, disabled, onChoose, children }: ChoiceProps): VNode {
  return (
    <label class="choice card">
      <input
        type="radio"
        name={group}
        aria-label={title}
        required
        {...{ checked, disabled }}
        onChange={onChoose}
      />
      <strong>{title}</strong>
      <span>{children}</span>
    </label>
  );
}

/** In the decimal units of a disk's label. */
export function describeDisk({ sizeBytes, model, serial }: Disk): string {
  return join(", ", `${(sizeBytes / 1e9).toFixed(1)} GB`, model, serial && `serial ${serial}`);
}
