// Export and import of a claim's local volume.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { warningsOf } from "../api/client";
import { useWatch } from "../api/hooks";
import { findVolume, provision, readTrailer, repair, repairRight, SELECTED_NODE } from "../api/repair";
import { nodes } from "../api/resources";
import type { Claim } from "../api/types";
import { Notice, Select, Warnings } from "../components/basics";
import { Action, Confirm } from "../components/dialog";
import { download } from "../components/download";
import { Checkbox, FileField, TextField } from "../components/fields";
import { Progress } from "../components/progress";

function ExportForm({ claim }: { claim: Claim }): VNode {
  const [consistent, setConsistent] = useState(true);
  const [busy, setBusy] = useState(false);
  const [result, setResult] = useState<{ warnings: string[]; unreadable: number }>();
  const name = `${claim.metadata.name}.tar`;
  const save = async (signal: AbortSignal): Promise<void> => {
    setBusy(true);
    const { node, path } = await findVolume(claim.spec.volumeName, signal);
    const query = { path, consistent: consistent || undefined };
    const response = await repair(node, "readfiles", { query, signal });
    const archive = await response.blob();
    const notes = await readTrailer(archive);
    setResult({ ...notes, warnings: [...warningsOf(response), ...notes.warnings] });
    download(name, archive);
  };
  return (
    <Confirm verb="Export" staysOpen run={(signal) => save(signal).finally(() => setBusy(false))}>
      <p>The archive is not encrypted. The browser holds all of it before it saves the file.</p>
      <Checkbox
        label="Pause its pods briefly, for files of one moment"
        checked={consistent}
        onChange={setConsistent}
      />
      {busy && <Progress text="Downloading…" />}
      {result && (
        <Notice severity={result.unreadable ? "error" : "ok"}>
          {result.unreadable
            ? `${name} is incomplete. Its keelson-read-errors.txt lists what could not be read (errors: ${result.unreadable}).`
            : `Exported as ${name}.`}
        </Notice>
      )}
      <Warnings texts={result?.warnings} />
    </Confirm>
  );
}

function ImportForm({ claim }: { claim: Claim }): VNode {
  const names = useWatch(nodes).items.map(({ metadata }) => metadata.name);
  const [chosen, setChosen] = useState<string>();
  const [file, setFile] = useState<File>();
  const [strip, setStrip] = useState(false);
  const [incomplete, setIncomplete] = useState(false);
  const [typed, setTyped] = useState("");
  const [state, setState] = useState<"idle" | "busy" | "done">("idle");
  const { volumeName } = claim.spec;
  const target = chosen ?? names[0] ?? "";
  const load = async (signal: AbortSignal): Promise<void> => {
    setState("busy");
    try {
      const volume = volumeName || (await provision(claim, target, signal));
      const { node } = await findVolume(volume, signal);
      const query = {
        volume,
        stripComponents: strip ? 1 : undefined,
        allowIncomplete: incomplete || undefined,
      };
      await (await repair(node, "importvolume", { query, body: file, signal })).text();
    } catch (error) {
      setState("idle");
      throw error;
    }
    setState("done");
  };
  const disabled = volumeName ? typed !== claim.metadata.name : !target;
  return (
    <Confirm verb="Import" destructive={Boolean(volumeName)} staysOpen disabled={disabled} run={load}>
      {state === "busy" && <Progress text="Uploading…" />}
      {state === "done" && <Notice severity="ok">Imported.</Notice>}
      <div hidden={state !== "idle"}>
        <div class="stack">
          <FileField
            label="A tar archive, which may be compressed"
            required
            onChange={([one]) => setFile(one)}
          />
          <Checkbox label="Leave out its top directory" checked={strip} onChange={setStrip} />
          <Checkbox
            label="Accept an incomplete export of a failing disk"
            checked={incomplete}
            onChange={setIncomplete}
          />
          {volumeName ? (
            <>
              <p>This replaces all files of the volume, and cannot be undone. Stop its pods first.</p>
              <TextField label="Type the claim's name to confirm" value={typed} onChange={setTyped} />
            </>
          ) : (
            <Select label="Create the volume on" value={target} options={names} onChange={setChosen} />
          )}
        </div>
      </div>
    </Confirm>
  );
}

export function Export({ object }: { object: Claim }): VNode | null {
  return object.spec.volumeName ? (
    <Action
      label="Export"
      needs={[repairRight("readfiles", object.metadata.annotations?.[SELECTED_NODE])]}
      title={`Export ${object.metadata.name}`}
    >
      <ExportForm claim={object} />
    </Action>
  ) : null;
}

export function Import({ object }: { object: Claim }): VNode {
  return (
    <Action
      label="Import"
      needs={[repairRight("importvolume", object.metadata.annotations?.[SELECTED_NODE])]}
      title={`Import into ${object.metadata.name}`}
    >
      <ImportForm claim={object} />
    </Action>
  );
}
