// Creates a ConfigMap or a Secret with its first key.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { request } from "../api/client";
import { pathOf, type Resource } from "../api/resources";
import { Confirm } from "../components/dialog";
import { TextField } from "../components/fields";

export default function AddData({ resource, namespace }: { resource: Resource; namespace: string }): VNode {
  const [name, setName] = useState("");
  const [key, setKey] = useState("");
  const [value, setValue] = useState("");
  const body = { metadata: { name }, [resource.kind === "Secret" ? "stringData" : "data"]: { [key]: value } };
  return (
    <Confirm verb="Add" run={() => request(pathOf(resource, { namespace }), { method: "POST", body })}>
      <TextField label="Name" required value={name} onChange={setName} />
      <TextField label="Key" required value={key} onChange={setKey} />
      <label class="field">
        Value
        <textarea rows={4} spellcheck={false} onInput={(event) => setValue(event.currentTarget.value)} />
      </label>
      <p class="muted">It goes into the namespace {namespace}. Add more keys on its YAML tab.</p>
    </Confirm>
  );
}
