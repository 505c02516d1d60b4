// Labelled inputs of forms.
import type { InputHTMLAttributes, VNode } from "preact";

/** What a value must match, and what the user is told if it does not. */
export type Format = [pattern: string, rule: string];

export const NAME_FORMAT: Format = [
  "[a-z0-9]([a-z0-9\\-]{0,61}[a-z0-9])?",
  "Use up to 63 lower-case letters, digits and hyphens, with no hyphen at either end.",
];

interface TextProps extends Pick<InputHTMLAttributes, "required" | "placeholder"> {
  label: string;
  value: string;
  secret?: boolean;
  format?: Format;
  onChange(value: string): void;
}

export function TextField({ label, secret, format, onChange, ...rest }: TextProps): VNode {
  return (
    <label class="field">
      {label}
      <input
        {...rest}
        pattern={format?.[0]}
        ref={(input) => input?.setCustomValidity(format && input.validity.patternMismatch ? format[1] : "")}
        {...(secret ? { type: "password" } : { type: "text" })}
        autocapitalize="off"
        autocomplete="off"
        onInput={(event) => onChange(event.currentTarget.value)}
      />
    </label>
  );
}

export function FileField({
  label,
  onChange,
  ...rest
}: {
  label: string;
  multiple?: boolean;
  required?: boolean;
  onChange(files: File[]): void;
}): VNode {
  return (
    <label class="field">
      {label}
      <input {...rest} type="file" onChange={(event) => onChange([...(event.currentTarget.files ?? [])])} />
    </label>
  );
}

export function Checkbox({
  label,
  checked,
  onChange,
}: {
  label: string;
  checked: boolean;
  onChange(checked: boolean): void;
}): VNode {
  return (
    <label>
      <input
        type="checkbox"
        aria-label={label}
        checked={checked}
        onChange={(event) => onChange(event.currentTarget.checked)}
      />
      {label}
    </label>
  );
}
