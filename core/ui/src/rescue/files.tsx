// Volumes, their files, and the downloads of this session.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { useLoad, useTask } from "../api/hooks";
import { Badge, Failure, Notice, Section, Warnings } from "../components/basics";
import { Table } from "../components/table";
import { count, formatBytes, formatTime } from "../model/format";
import { useStore } from "../store";
import { type Download, downloadCount, type Entry, list, load, startDownload, type Volume } from "./client";

interface DownloadProps {
  name: string;
  source: Parameters<typeof startDownload>[1];
}

export function DownloadButton({ name, source }: DownloadProps): VNode {
  const task = useTask();
  const start = () => task.run(() => startDownload(name, source));
  return (
    <>
      <button type="button" aria-label={`Download ${name}`} aria-disabled={task.busy} onClick={start}>
        Download
      </button>
      <Failure error={task.error} />
    </>
  );
}

function Link({ text, onClick }: { text: string; onClick(): void }): VNode {
  return (
    <button type="button" class="folder" onClick={onClick}>
      {text}
    </button>
  );
}

/** below: the folders from the volume's root. */
function Folder({
  volume,
  below,
  onOpen,
}: {
  volume: Volume;
  below: string[];
  onOpen(to: string[]): void;
}): VNode {
  const path = [volume.path, ...below].join("/");
  const source = useLoad(path, () => list<Entry>("/files", { path }));
  const isFolder = (e: Entry) => e.type === "directory";
  const size = (e: Entry) => (isFolder(e) ? e.usedBytes : e.sizeBytes);
  return (
    <>
      <Warnings texts={source.data?.problems} />
      <Table<Entry>
        noun="files"
        sources={[source]}
        rows={(source.data?.rows ?? []).toSorted((a, b) => a.name.localeCompare(b.name))}
        rowKey={(e) => e.name}
        columns={[
          {
            title: "Name",
            style: "text",
            value: (e) => e.name,
            render: (e) =>
              isFolder(e) ? <Link text={`${e.name}/`} onClick={() => onOpen([...below, e.name])} /> : e.name,
          },
          {
            title: "Size",
            style: "number",
            value: size,
            render: (e) => (size(e) === undefined ? "Unknown" : formatBytes(size(e) ?? 0)),
          },
          { title: "Modified", value: (e) => e.modified, render: (e) => formatTime(e.modified) },
          {
            title: "Copy",
            style: "number",
            value: () => undefined,
            render: (e) =>
              (isFolder(e) || e.type === "file") && (
                <DownloadButton
                  name={isFolder(e) ? `${e.name}.tar` : e.name}
                  source={{ path: `${path}/${e.name}` }}
                />
              ),
          },
        ]}
      />
    </>
  );
}

function archiveName({ claim, name, deleted, hostPath }: Volume): string {
  return `${hostPath ? "host" : ""}${(claim ?? name).replaceAll("/", "-")}${deleted && claim ? "+deleted" : ""}.tar`;
}

/** The ISO mounts every disk read-only. */
export function Volumes({ onIso }: { onIso: boolean }): VNode {
  const source = useLoad("volumes", () => list<Volume>("/volumes"));
  const [open, setOpen] = useState<{ volume: Volume; below: string[] }>();
  const title = (v: Volume) => v.claim ?? v.name;
  if (open) {
    const { volume, below } = open;
    const up = () => setOpen(below.length ? { volume, below: below.slice(0, -1) } : undefined);
    const back = (
      <button type="button" onClick={up}>
        Up
      </button>
    );
    return (
      <Section title={[title(volume), ...below].join(" / ")} actions={back}>
        <Folder key={below.join("/")} {...open} onOpen={(to) => setOpen({ volume, below: to })} />
      </Section>
    );
  }
  return (
    <Section title="Volumes">
      <p class="muted">
        A volume or folder is downloaded as a tar archive. If the disk cannot read a file, the copy goes on,
        and names it.
      </p>
      <Warnings texts={source.data?.problems} />
      <Table<Volume>
        noun="volumes"
        sources={[source]}
        rows={(source.data?.rows ?? []).toSorted(
          (a, b) => Number(a.hostPath ?? 0) - Number(b.hostPath ?? 0) || title(a).localeCompare(title(b)),
        )}
        rowKey={(v) => v.path}
        columns={[
          {
            title: "Claim",
            style: "text",
            value: title,
            render: (volume) => (
              <>
                <Link text={title(volume)} onClick={() => setOpen({ volume, below: [] })} />{" "}
                {volume.deleted && <Badge label="deleted" severity="neutral" />}
              </>
            ),
          },
          { title: "Volume", style: "text", value: (v) => (v.hostPath ? "hostPath" : v.name) },
          {
            title: "Disk",
            value: (v) => v.disk ?? "system",
            render: (v) => (
              <>
                {v.disk ?? "system"} {v.readOnly && !onIso && <Badge label="read-only" severity="warning" />}
              </>
            ),
          },
          {
            title: "Copy",
            style: "number",
            value: (v) => v.error,
            render: (v) => v.error ?? <DownloadButton name={archiveName(v)} source={{ path: v.path }} />,
          },
        ]}
      />
    </Section>
  );
}

function Outcome({ source, state, bytes, error, result = {} }: Download): VNode {
  const { errors, errorLines, changed } = result;
  const severity =
    state === "Failed" ? "error" : state !== "Done" ? "neutral" : errors || changed ? "warning" : "ok";
  return (
    <Notice severity={severity}>
      <strong>{state === "Done" ? (errors ? "Incomplete" : "Copied") : state}:</strong> {source},{" "}
      {formatBytes(bytes)}. {error}
      {Boolean(changed) && ` ${count(changed ?? 0, "file")} changed during the copy.`}
      {Boolean(errors) && (
        <>
          {" "}
          The archive has {count(errors ?? 0, "read error")}, listed in its keelson-read-errors.txt:
          <pre class="code">{errorLines}</pre>
        </>
      )}
    </Notice>
  );
}

export function Downloads(): VNode | null {
  const started = useStore(downloadCount);
  const [shown, setShown] = useState<Download[]>([]);
  const isActive = shown.some(({ state }) => state === "Waiting" || state === "Running");
  useLoad(`${started} ${isActive}`, () => load<Download[]>("/downloads").then(setShown), isActive ? 1000 : 0);
  if (!shown.length) return null;
  return (
    <Section title="Downloads">
      {shown
        .toSorted((a, b) => b.id - a.id)
        .map((download) => (
          <Outcome key={download.id} {...download} />
        ))}
    </Section>
  );
}
