// The volume settings of a Backup: its spec.volumes, and which claims are copied live.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { request, requestJson } from "../api/client";
import { deleteOwnedSecret, saveWithSecret } from "../api/credentials";
import { useWatch } from "../api/hooks";
import { keyOf } from "../api/informer";
import type { Backup } from "../api/machine-types";
import { backups, claims, pathOf } from "../api/resources";
import { right } from "../api/rights";
import type { Claim, Labels } from "../api/types";
import { LoadErrors, Notice, Select } from "../components/basics";
import { Action, Confirm } from "../components/dialog";
import { Checkbox, TextField } from "../components/fields";
import { selects } from "../model/backups";
import { formatSelector, formatTime, labelPairs } from "../model/format";

const COPY_MODE = "machine.keelson.dev/copy-mode";
const TARGETS: [string, string][] = [
  ["s3", "The Backup's bucket"],
  ["disk", "A data disk of each node"],
  ["path", "A directory of each Linux host"],
];

function words(text: string): string[] {
  return [...new Set(text.split(/[\s,]+/).filter(Boolean))];
}

function parseLabels(text: string): Labels {
  return Object.fromEntries(words(text).map((pair) => pair.split("=")));
}

function isLive({ metadata }: Claim): boolean {
  return metadata.annotations?.[COPY_MODE] === "live";
}

function setLive({ metadata }: Claim, live: boolean): Promise<Response> {
  const body = { metadata: { annotations: { [COPY_MODE]: live ? "live" : null } } };
  return request(pathOf(claims, metadata), { method: "PATCH", body });
}

function FirstRun({ backup: { spec, status } }: { backup: Backup }): VNode {
  return status?.nextTime ? (
    <p>Volumes are backed up with each file of this Backup, next at {formatTime(status.nextTime)}.</p>
  ) : (
    <Notice severity="warning">
      This Backup {spec?.suspend ? "is suspended" : "has no schedule"}, so it backs up no further volumes.
    </Notice>
  );
}

function VolumesForm({ backup }: { backup: Backup }): VNode {
  const [before] = useState(backup.spec?.volumes);
  const [enabled, setEnabled] = useState(true);
  const [namespaces, setNamespaces] = useState(before?.namespaces?.join(", ") ?? "");
  const [labels, setLabels] = useState(labelPairs(before?.selector?.matchLabels).join(", "));
  const [target, setTarget] = useState(before?.disk ? "disk" : before?.path ? "path" : "s3");
  const [place, setPlace] = useState(before?.disk ?? before?.path ?? "");
  const [percent, setPercent] = useState(String(before?.verifyPercent ?? ""));
  const [separate, setSeparate] = useState(Boolean(before?.secretName));
  const [keyId, setKeyId] = useState("");
  const [key, setKey] = useState("");
  const [live, setLiveChoices] = useState<Record<string, boolean>>({});
  const all = useWatch(claims);
  const matchLabels = parseLabels(labels);
  const expressions = formatSelector({ matchExpressions: before?.selector?.matchExpressions });
  const wanted = { namespaces: words(namespaces), selector: { ...before?.selector, matchLabels } };
  const selected = all.items.filter((claim) => selects(wanted, claim));
  const hasSecret = enabled && target === "s3" && separate;
  const needsKey = hasSecret && (!before?.secretName || Boolean(keyId || key));
  const lacksBucket = enabled && target === "s3" && !backup.spec?.s3;
  const patch = (secretName?: string): Promise<Backup> => {
    const removed = Object.keys(before?.selector?.matchLabels ?? {}).map((name) => [name, null]);
    const selector = { matchLabels: { ...Object.fromEntries(removed), ...matchLabels } };
    const volumes = {
      namespaces: words(namespaces),
      selector: words(labels).length || expressions ? selector : null,
      secretName: secretName ?? null,
      disk: target === "disk" ? place : null,
      path: target === "path" ? place : null,
      verifyPercent: percent ? Number(percent) : null,
    };
    const body = { spec: { volumes: enabled ? volumes : null } };
    return requestJson(pathOf(backups, backup.metadata), { method: "PATCH", body });
  };
  const save = async (): Promise<void> => {
    const old = before?.secretName;
    for (const claim of enabled ? selected : []) {
      const choice = live[keyOf(claim)];
      if (choice !== undefined && choice !== isLive(claim)) await setLive(claim, choice);
    }
    if (needsKey) await saveWithSecret("s3", { AWS_ACCESS_KEY_ID: keyId, AWS_SECRET_ACCESS_KEY: key }, patch);
    else await patch(hasSecret ? old : undefined);
    if (old && (needsKey || !hasSecret) && old !== backup.spec?.s3?.secretName)
      await deleteOwnedSecret(old, backup);
  };
  const keyField = { required: needsKey, placeholder: needsKey ? "" : "Unchanged" };
  return (
    <Confirm verb="Save" disabled={lacksBucket} run={save}>
      {before && <Checkbox label="Back up volumes" checked={enabled} onChange={setEnabled} />}
      {enabled ? (
        <>
          <FirstRun backup={backup} />
          <TextField label="Namespaces" placeholder="All" value={namespaces} onChange={setNamespaces} />
          <TextField
            label="Labels of the claims"
            placeholder="Any, or for example app=db, tier=data"
            format={[
              "[\\s,]*([^\\s,=]+=[^\\s,=]*([\\s,]+|$))*",
              "Enter labels as key=value, separated by commas.",
            ]}
            value={labels}
            onChange={setLabels}
          />
          {expressions && <p class="muted">The claims must also match {expressions}.</p>}
          <Select label="Target" value={target} options={TARGETS} onChange={setTarget} />
          {lacksBucket && (
            <Notice severity="warning">Set the bucket in this Backup's S3 settings first.</Notice>
          )}
          {target === "s3" ? (
            <Checkbox
              label="Give nodes other credentials than the bucket's"
              checked={separate}
              onChange={setSeparate}
            />
          ) : (
            <TextField
              label={target === "disk" ? "Name of the data disk" : "Existing directory"}
              required
              value={place}
              onChange={setPlace}
            />
          )}
          {hasSecret && (
            <>
              <TextField label="Access key ID" {...keyField} value={keyId} onChange={setKeyId} />
              <TextField label="Secret access key" secret {...keyField} value={key} onChange={setKey} />
            </>
          )}
          <TextField
            label="Percent of the data to verify after each run"
            placeholder="2"
            format={["100|\\d{1,2}", "Enter a whole number from 0 to 100."]}
            value={percent}
            onChange={setPercent}
          />
          <LoadErrors sources={[all]} />
          {selected.length > 0 ? (
            <details>
              <summary>Live copies</summary>
              <div class="stack">
                <p class="muted">
                  Pods pause briefly while their volume is copied. A live copy needs no pause and no extra
                  space, but can corrupt a database. It suits files such as photos.
                </p>
                {selected.map((claim) => (
                  <Checkbox
                    key={keyOf(claim)}
                    label={`Copy ${keyOf(claim)} live`}
                    checked={live[keyOf(claim)] ?? isLive(claim)}
                    onChange={(choice) => setLiveChoices({ ...live, [keyOf(claim)]: choice })}
                  />
                ))}
              </div>
            </details>
          ) : (
            !all.loading && !all.error && <p class="muted">No claim matches at present.</p>
          )}
        </>
      ) : (
        <p>Its volume backups stay in their target, but can be restored only while this is turned on.</p>
      )}
    </Confirm>
  );
}

export function VolumeSettings({ object }: { object: Backup }): VNode {
  return (
    <Action
      label="Volume settings"
      needs={[right("patch", backups, object.metadata)]}
      title={`Volumes of ${object.metadata.name}`}
    >
      <VolumesForm backup={object} />
    </Action>
  );
}
