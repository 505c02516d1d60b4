// The S3 settings of a Backup.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { request, warningsOf } from "../api/client";
import { deleteOwnedSecret, saveWithSecret } from "../api/credentials";
import type { Backup, Bucket } from "../api/machine-types";
import { backups, pathOf } from "../api/resources";
import { right } from "../api/rights";
import { Notice, Warnings } from "../components/basics";
import { CaField } from "../components/ca-field";
import { Action, Confirm } from "../components/dialog";
import { Checkbox, TextField } from "../components/fields";

function BucketForm({ backup }: { backup: Backup }): VNode {
  const before = backup.spec?.s3;
  const [enabled, setEnabled] = useState(true);
  const [s3, setS3] = useState<Bucket>({ ...before });
  const [keyId, setKeyId] = useState("");
  const [key, setKey] = useState("");
  const [warnings, setWarnings] = useState<string[]>();
  const set = (part: Bucket): void => setS3((old) => ({ ...old, ...part }));
  const patch = async (value: Bucket | null): Promise<Backup> => {
    const body = { spec: { s3: value } };
    const response = await request(pathOf(backups, backup.metadata), { method: "PATCH", body });
    setWarnings(warningsOf(response));
    return response.json();
  };
  const needsKey = !before || Boolean(keyId || key);
  const save = async (): Promise<void> => {
    const credentials = { AWS_ACCESS_KEY_ID: keyId, AWS_SECRET_ACCESS_KEY: key };
    if (enabled && needsKey)
      await saveWithSecret("s3", credentials, (secretName) => patch({ ...s3, secretName }));
    else await patch(enabled ? s3 : null);
    // Volume backups may name the old Secret too.
    const stillUsed =
      (enabled && !needsKey) ||
      JSON.stringify({ ...backup.spec, s3: null }).includes(`"${before?.secretName}"`);
    if (before?.secretName && !stillUsed) await deleteOwnedSecret(before.secretName, backup);
  };
  const text = (
    label: string,
    field: "endpoint" | "bucket" | "prefix" | "region",
    example: string,
  ): VNode => (
    <TextField
      label={label}
      required={field === "endpoint" || field === "bucket"}
      placeholder={example}
      value={s3[field] ?? ""}
      onChange={(value) => set({ [field]: value })}
    />
  );
  const placeholder = needsKey ? "" : "Unchanged";
  return (
    <Confirm verb="Save" staysOpen run={save}>
      {warnings ? (
        <>
          <Notice severity="ok">Saved. {enabled && "The list shows the result of each upload."}</Notice>
          <Warnings texts={warnings} />
        </>
      ) : (
        before && <Checkbox label="Upload to a bucket" checked={enabled} onChange={setEnabled} />
      )}
      {enabled && !warnings && (
        <>
          {text("Endpoint", "endpoint", "https://s3.example.com")}
          {text("Bucket", "bucket", "")}
          {text("Prefix (optional)", "prefix", "")}
          {text("Region", "region", "us-east-1")}
          <TextField
            label="Access key ID"
            required={needsKey}
            placeholder={placeholder}
            value={keyId}
            onChange={setKeyId}
          />
          <TextField
            label="Secret access key"
            secret
            required={needsKey}
            placeholder={placeholder}
            value={key}
            onChange={setKey}
          />
          <CaField value={s3.ca ?? ""} onChange={(ca) => set({ ca })} />
          <Checkbox
            label="Put the bucket into the host name"
            checked={s3.addressing === "VirtualHost"}
            onChange={(inHost) => set({ addressing: inHost ? "VirtualHost" : "Path" })}
          />
        </>
      )}
    </Confirm>
  );
}

export function BucketSettings({ object: backup }: { object: Backup }): VNode {
  return (
    <Action
      label="S3 settings"
      needs={[right("patch", backups, backup.metadata)]}
      title={`Upload ${backup.metadata.name} to S3`}
    >
      <BucketForm backup={backup} />
    </Action>
  );
}
