import type { VNode } from "preact";

/** For PEM, whose line breaks an input would drop. */
export function CaField({ value, onChange }: { value: string; onChange(value: string): void }): VNode {
  return (
    <label class="field">
      CA certificate, if it is a private one
      <textarea
        rows={2}
        spellcheck={false}
        placeholder="-----BEGIN CERTIFICATE-----"
        value={value}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
    </label>
  );
}
