// What a restore means for each local volume of the backup.
import type { VNode } from "preact";
import { Badge, Notice, Section } from "../components/basics";
import { count } from "../model/format";
import type { BackupVolume, Plan } from "./client";

function describe({ node, onDataDisk, backup, neverSucceeded }: BackupVolume, here: boolean): string {
  const source = `the Backup ${backup}${neverSucceeded ? ", whose attempts had all failed" : ""}`;
  const otherwise = backup ? `If its data is gone, it is restored from ${source}.` : "";
  if (!here) return `Waits for the node ${node}. ${otherwise}`;
  if (onDataDisk) return `Waits for its data disk. ${otherwise}`;
  return backup ? `Comes back from ${source}.` : "Does not come back.";
}

function isAtRisk({ backup, neverSucceeded }: BackupVolume): boolean {
  return !backup || Boolean(neverSucceeded);
}

export function Volumes({ plan: { backup, name } }: { plan: Plan }): VNode | null {
  if (!backup?.volumes) return null;
  const volumes = [...backup.volumes].sort(
    (a, b) => Number(isAtRisk(b)) - Number(isAtRisk(a)) || a.claim.localeCompare(b.claim),
  );
  return (
    <Section title="Volumes">
      <p>Backed-up volumes come back by themselves, as of this backup. Their pods wait until then.</p>
      {volumes.some(isAtRisk) && (
        <Notice severity="warning">
          A volume without a backup does not start empty: if its data is gone, its pods keep waiting. In the
          web console, import an archive into its claim. To start empty, delete the claim and its pods, and
          create the claim again.
        </Notice>
      )}
      <ul class="settings card backups">
        {volumes.map((volume) => (
          <li key={volume.claim}>
            <code>{volume.claim}</code> {isAtRisk(volume) && <Badge label="no backup" severity="warning" />}
            <div class="muted">{describe(volume, volume.node === name)}</div>
          </li>
        ))}
      </ul>
      {backup.omittedVolumes && <p class="muted">Not shown: {count(backup.omittedVolumes, "volume")}.</p>}
    </Section>
  );
}
