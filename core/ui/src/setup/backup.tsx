// Where the backup to restore comes from: a file, or a bucket.
import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { useTask } from "../api/hooks";
import { Failure } from "../components/basics";
import { Checkbox } from "../components/fields";
import { count, formatBytes } from "../model/format";
import { type BackupSource, type Bucket, type BucketListing, listBucket } from "./client";
import { Choice, Field } from "./fields";

const EMPTY: Bucket = {
  endpoint: "",
  bucket: "",
  prefix: "",
  region: "",
  addressing: "",
  ca: "",
  accessKeyId: "",
  secretAccessKey: "",
  sessionToken: "",
};

interface Chosen {
  fromBucket: boolean;
  file?: File;
  bucket: Bucket;
  /** With the settings that it was made with. */
  listing?: BucketListing & { of: Bucket };
  key?: string;
}

interface Props {
  chosen: Chosen;
  change(changes: Partial<Chosen>): void;
}

/** The form keeps it while it shows other steps. */
export function useBackupChoice(): Props & { source?: BackupSource } {
  const [chosen, setChosen] = useState<Chosen>({ fromBucket: false, bucket: EMPTY });
  const { listing, key } = chosen;
  const object = useMemo(() => (listing && key ? { ...listing.of, key } : undefined), [listing, key]);
  return {
    chosen,
    change: (changes) => setChosen((old) => ({ ...old, ...changes })),
    source: chosen.fromBucket ? object : chosen.file,
  };
}

function BucketFields({ chosen: { bucket }, change }: Props): VNode {
  const set = (name: keyof Bucket) => (text: string) =>
    change({ bucket: { ...bucket, [name]: text }, listing: undefined });
  const bind = (name: keyof Bucket) => ({
    value: bucket[name],
    onText: (text: string) => set(name)(text.trim()),
  });
  return (
    <>
      <div class="columns">
        <Field label="Endpoint" placeholder="https://s3.example.com" {...bind("endpoint")} />
        <Field label="Bucket" {...bind("bucket")} />
        <Field label="Prefix (optional)" {...bind("prefix")} />
        <Field label="Access key ID" {...bind("accessKeyId")} />
        <Field label="Secret key" type="password" {...bind("secretAccessKey")} />
        <Field label="Region (optional)" placeholder="us-east-1" {...bind("region")} />
      </div>
      <details class="more">
        <summary>Private CA, session token and addressing</summary>
        <label class="field">
          CA certificate (PEM)
          <textarea
            class="code"
            rows={3}
            spellcheck={false}
            value={bucket.ca}
            onInput={(event) => set("ca")(event.currentTarget.value)}
          />
        </label>
        <Field label="Session token" type="password" {...bind("sessionToken")} />
        <Checkbox
          label="The bucket is part of the host name"
          checked={Boolean(bucket.addressing)}
          onChange={(checked) => set("addressing")(checked ? "VirtualHost" : "")}
        />
      </details>
    </>
  );
}

function FromBucket({ chosen, change }: Props): VNode {
  const { bucket, listing } = chosen;
  const task = useTask();
  const list = async (): Promise<void> => {
    change({ listing: undefined });
    const found = await listBucket(bucket);
    change({ listing: { ...found, of: bucket }, key: found.backups[0]?.key });
  };
  return (
    <>
      <BucketFields {...{ chosen, change }} />
      <div class="controls">
        <button type="button" aria-disabled={task.busy} onClick={() => void task.run(list)}>
          List backups
        </button>
        {task.busy && <span class="muted">Listing…</span>}
      </div>
      <Failure error={task.error} />
      {listing && (
        <div class="backups">
          {listing.backups.map(({ key, time, sizeBytes }) => (
            <Choice
              key={key}
              group="backup"
              title={new Date(time).toLocaleString()}
              checked={key === chosen.key}
              onChoose={() => change({ key })}
            >
              {key}, {formatBytes(sizeBytes)}
            </Choice>
          ))}
          {listing.omitted > 0 && <p class="muted">Not shown: {count(listing.omitted, "older backup")}.</p>}
        </div>
      )}
    </>
  );
}

export function BackupChoice({ chosen, change }: Props): VNode {
  const { fromBucket, file } = chosen;
  return (
    <>
      <p class="muted">
        Power off the old control plane nodes first. Credentials and permissions that were revoked after the
        backup work again.
      </p>
      <Choice
        group="source"
        title="From a file"
        checked={!fromBucket}
        onChoose={() => change({ fromBucket: false })}
      >
        On this computer.
      </Choice>
      <Choice
        group="source"
        title="From a bucket"
        checked={fromBucket}
        onChoose={() => change({ fromBucket: true })}
      >
        On an S3 server that this machine can reach.
      </Choice>
      {fromBucket ? (
        <FromBucket {...{ chosen, change }} />
      ) : (
        <label class="field">
          Backup file
          <input
            type="file"
            required={!file}
            onChange={(event) => change({ file: event.currentTarget.files?.[0] })}
          />
          {file && <small>Chosen: {file.name}</small>}
        </label>
      )}
    </>
  );
}
