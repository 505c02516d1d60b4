// The keys of a ConfigMap or a Secret. A value is rendered only when the user opens it.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { KubeObject, Labels } from "../api/types";
import { Section } from "../components/basics";
import { Table } from "../components/table";
import { formatBytes } from "../model/format";

interface Entry {
  name: string;
  value: string;
  base64: boolean;
}

function decode(base64: string): string {
  const bytes = Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    return `(${formatBytes(bytes.length)} of binary data)`;
  }
}

function Value({ value, base64 }: Entry): VNode {
  const [shown, setShown] = useState(!base64 && value.length < 1000);
  if (shown) return <pre class="code">{base64 ? decode(value) : value}</pre>;
  return (
    <button type="button" onClick={() => setShown(true)}>
      Show
    </button>
  );
}

export function DataSummary({
  object,
}: {
  object: KubeObject & { data?: Labels; binaryData?: Labels };
}): VNode {
  const entries = (base64: boolean, data: Labels = {}): Entry[] =>
    Object.entries(data).map(([name, value]) => ({ name, value: value ?? "", base64 }));
  return (
    <Section title="Data">
      <Table
        noun="keys"
        rows={[...entries(object.kind === "Secret", object.data), ...entries(true, object.binaryData)]}
        rowKey={({ name }) => name}
        columns={[
          { title: "Key", style: "text", value: ({ name }) => name },
          {
            title: "Value",
            style: "text",
            value: ({ value }) => value.length,
            render: (entry) => <Value {...entry} />,
          },
        ]}
      />
    </Section>
  );
}
