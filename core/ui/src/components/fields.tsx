// Labelled inputs of forms.
import type { InputHTMLAttributes, VNode } from "preact";

type TextProps = { label: string; value: string; secret?: boolean; onChange(value: string): void } & Pick<
  InputHTMLAttributes,
  "required" | "placeholder" | "pattern"
>;

export function TextField({ label, secret, onChange, ...rest }: TextProps): VNode {
  return (
    <label class="field">
      {label}
      <input
        {...rest}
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
